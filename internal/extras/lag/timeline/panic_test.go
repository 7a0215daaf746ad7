package timeline

import (
	"testing"

	"github.com/kcoord/kcoord/internal/panics/panicstest"
)

func TestPanicFailsOneSearch(t *testing.T) {
	panicstest.Expect(t, 1, 0)
	var f Finder // the missing brokers cause the panic
	lines := f.Find(t.Context(), []Query{{Log: Log{End: 10}, Ends: []int64{1000}}})
	if end, isFound := lines[0].EndAt(1000); isFound || len(f.running) > 0 {
		t.Errorf("the end is %d (found: %t), and %d searches still run", end, isFound, len(f.running))
	}
}
