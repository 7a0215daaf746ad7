package history

import (
	"testing"

	"github.com/kcoord/kcoord/api/admin/adminpb"
)

func TestMovesKeepTheOffsets(t *testing.T) {
	offset := new(int64(11))
	for _, c := range []struct {
		kind, detail  string
		before, after *int64
		want          [2]string
	}{
		{"taken", "", nil, offset, [2]string{"11", "11"}},
		{"given-back", "", offset, nil, [2]string{"11", "11"}},
		{"given-back", "the take was undone", offset, nil, [2]string{"11", "unknown"}},
		{"offsets-deleted", "", offset, nil, [2]string{"11", ""}},
	} {
		before, after := formatOffsets(&adminpb.GroupEvent{Kind: c.kind, Detail: c.detail}, &adminpb.OffsetMove{Before: c.before, After: c.after})
		if got := [2]string{before, after}; got != c.want {
			t.Errorf("%s %s: got %q, want %q", c.kind, c.detail, got, c.want)
		}
	}
}
