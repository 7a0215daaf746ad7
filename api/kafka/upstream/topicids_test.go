package upstream

import (
	"context"
	"maps"
	"testing"
	"testing/synctest"
	"time"
)

func TestConfirm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(3, Topic{"a", id(1), 1}, Topic{"b", id(2), 1})
		gateway := f.open(t, &deletions{}).Topics()
		topics := f[1].open(t, Options{Addr: "node:1", DialTo: f.dial}).Topics() // of a sidecar
		ids, err := topics.IDs(t.Context())
		if err != nil || len(ids) != 2 {
			t.Fatal(ids, err)
		}
		f[2].with(func() { f[2].topics["b"] = Topic{"b", id(3), 1} })
		f[3].with(func() { f[3].down = true })
		for _, view := range []*Topics{topics, gateway} {
			if got, err := view.Confirm(t.Context(), ids); !maps.Equal(got, map[string][16]byte{"a": id(1)}) {
				t.Errorf("the brokers agree only about topic a, but got %v, %v", got, err)
			}
		}
		f[2].with(func() { f[2].topics["no id"] = Topic{Name: "no id", Partitions: 1} })
		if got, err := gateway.Confirm(t.Context(), map[string][16]byte{"no id": {}, "none": {}}); !maps.Equal(got, map[string][16]byte{"none": {}}) {
			t.Errorf("only one topic is absent at all brokers, but got %v, %v", got, err)
		}
		f[2].with(func() { f[2].down = true })
		for _, view := range []*Topics{topics, gateway} {
			if got, err := view.Confirm(t.Context(), ids); err == nil {
				t.Errorf("one of three brokers confirmed %v", got)
			}
		}
	})
}

// The view hides a recreated topic until its next refresh. AskID must not report it as missing.
func TestAskIDOfRecreatedTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(Topic{"a", id(1), 1})
		deleted := make(chan error)
		topics := b.open(t, Options{Refresh: time.Hour, OnDeleted: func(map[string][16]byte) error { return <-deleted }}).Topics()
		synctest.Wait()
		b.with(func() { b.topics["a"] = Topic{"a", id(2), 1} })
		topics.Ask(t.Context(), []string{"a"}, nil)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if got, err := topics.AskID(ctx, "a"); err == nil {
			t.Errorf("got id %v while the old offsets exist", got)
		}
		close(deleted)
		if got, err := topics.AskID(t.Context(), "a"); got != id(2) {
			t.Errorf("got %v, %v", got, err)
		}
	})
}
