package groups

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
)

func TestSplitDenied(t *testing.T) {
	type result struct{ number, code int16 }
	code, refused := func(r *result) int16 { return r.code }, kerr.GroupAuthorizationFailed.Code
	allowed, denied := splitDenied([]result{{1, refused}, {2, 0}, {3, refused}, {4, -1}}, code)
	if !slices.Equal(allowed, []result{{2, 0}, {4, -1}}) || !slices.Equal(denied, []result{{1, refused}, {3, refused}}) {
		t.Errorf("%v are allowed, and %v are denied", allowed, denied)
	}
	many := make([]result, 10_000)
	if allocations := testing.AllocsPerRun(10, func() { splitDenied(many, code) }); allocations > 0 {
		t.Errorf("%v allocations without a denied group", allocations)
	}
}
