package upstream

import (
	"maps"
	"testing"
	"testing/synctest"
)

func TestConfirm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(3, Topic{"a", id(1), 1}, Topic{"b", id(2), 1})
		topics := f.open(t, &deletions{}).Topics()
		ids, err := topics.IDs(t.Context())
		if err != nil || len(ids) != 2 {
			t.Fatal(ids, err)
		}
		f[2].with(func() { f[2].topics["b"] = Topic{"b", id(3), 1} })
		f[3].with(func() { f[3].down = true })
		if got, err := topics.Confirm(t.Context(), ids); !maps.Equal(got, map[string][16]byte{"a": id(1)}) {
			t.Errorf("the brokers agree only about topic a, but got %v, %v", got, err)
		}
		f[2].with(func() { f[2].down = true })
		if got, err := topics.Confirm(t.Context(), ids); err == nil {
			t.Errorf("one of three brokers confirmed %v", got)
		}
	})
}
