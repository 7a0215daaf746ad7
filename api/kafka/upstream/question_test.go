package upstream

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// TestUnknownTopicFailsOnlyItsQuestion: if a topic cannot be described, other questions in the same request still
// succeed.
func TestUnknownTopicFailsOnlyItsQuestion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(Topic{"dying", id(1), 1}, Topic{"hidden", id(2), 1}, Topic{"well", id(3), 1})
		handled := make(chan struct{})
		up := b.open(t, Options{Refresh: time.Hour, OnDeleted: func(map[string][16]byte) error { <-handled; return nil }})
		defer close(handled)
		<-up.Ready()
		v := up.Topics()
		b.with(func() {
			b.topics["dying"] = Topic{"dying", id(4), 1}
			b.odd = func(req *kmsg.MetadataRequest, r *kmsg.MetadataResponse) bool {
				time.Sleep(100 * time.Millisecond) // fake time, in which the next questions arrive
				for i := range r.Topics {
					if n := r.Topics[i].Topic; n != nil && *n == "hidden" {
						r.Topics[i].ErrorCode = kerr.TopicAuthorizationFailed.Code
					}
				}
				return true
			}
		})
		go v.Ask(context.Background(), []string{"first"}, nil)
		synctest.Wait()
		var askers sync.WaitGroup
		ask := func(fails bool, names []string, ids ...[16]byte) {
			askers.Go(func() {
				if err := v.Ask(context.Background(), names, ids); errors.Is(err, ErrUnavailable) != fails {
					t.Errorf("asked for %q %x: %v", names, ids, err)
				}
			})
		}
		ask(true, []string{"dying"})
		ask(true, nil, id(4))
		ask(true, []string{"well", "hidden"})
		ask(false, []string{"well"})
		ask(false, []string{"missing"})
		ask(false, nil, id(3))
		ask(false, nil, id(9))
		askers.Wait()
		if n := b.requests(); n > 5 { // a refresh, the first question, all others by name and by id, and the confirmation of the new id
			t.Fatalf("%d requests: the questions did not share one", n)
		}
	})
}

// TestTopicCreatedAgain: if a client deletes a topic and creates it again, kcoord does not confuse the two topics, even
// if the broker shows the change late.
func TestTopicCreatedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(Topic{"a", id(1), 1})
		d := &deletions{}
		up := b.open(t, Options{Refresh: time.Minute, OnDeleted: d.deleted})
		<-up.Ready()
		v := up.Topics()
		b.with(func() { // the lock delays the refresh
			v.Changed(false)
			if v.Find([]byte("a")) != nil || v.FindID(id(1)) != nil {
				t.Fatal("a is shown between a change and the next refresh")
			}
		})
		synctest.Wait()
		if v.Find([]byte("a")) == nil {
			t.Fatal("a is not shown after the refresh")
		}
		time.Sleep(10 * time.Second)
		v.Changed(true)
		synctest.Wait() // this refresh does not show the change yet
		if v.Find([]byte("a")) != nil {
			t.Fatal("a is shown although it may have been created again")
		}
		ask := func() error { return v.Ask(context.Background(), []string{"a"}, nil) }
		if err := ask(); err != nil || v.Asked("a").ID != id(1) {
			t.Fatalf("before the change, a is %v, %v", v.Asked("a"), err)
		}
		b.with(func() { b.topics["a"] = Topic{"a", id(2), 1} }) // the broker shows the change
		if err := ask(); !errors.Is(err, ErrUnavailable) {
			t.Fatalf("after the change: %v", err)
		}
		synctest.Wait()
		if d.String() != "a→2" {
			t.Fatalf("deleted %q after a change", d)
		}
		if err := ask(); err != nil || v.Asked("a").ID != id(2) {
			t.Fatalf("after the deletion, a is %v, %v", v.Asked("a"), err)
		}
		time.Sleep(2 * time.Second)
		if v.Find([]byte("a")) == nil {
			t.Fatal("the new a is not shown")
		}
		before := b.requests()
		time.Sleep(10 * time.Second)
		if n := b.requests() - before; n > fastRefreshes {
			t.Fatalf("%d refreshes in ten seconds without changes", n)
		}
		b.with(func() { b.down = true })
		v.Changed(true)
		synctest.Wait()
		if v.Find([]byte("a")) == nil {
			t.Fatal("a is not shown while the broker is down")
		}
	})
}
