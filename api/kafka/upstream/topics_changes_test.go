package upstream

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestChangeAffectsOnlyItsTopics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(Topic{"a", id(1), 1}, Topic{"other", id(2), 1})
		up := b.open(t, Options{Refresh: time.Minute})
		<-up.Ready()
		v := up.Topics()
		expect := func(when string, byName, byID bool) {
			t.Helper()
			if (v.Find([]byte("a")) != nil) != byName || (v.FindID(id(1)) != nil) != byID {
				t.Errorf("%s, a is %v by name and %v by id", when, v.Find([]byte("a")), v.FindID(id(1)))
			}
			if v.Find([]byte("other")) == nil || v.FindID(id(2)) == nil {
				t.Errorf("%s, another topic needs a lookup", when)
			}
		}
		change := func(deleted bool) {
			b.with(func() { // the lock delays the refresh
				v.ChangedByName([]string{"a"}, deleted)
				expect("before the refresh", false, false)
			})
			synctest.Wait()
		}
		change(false)
		expect("after a change", true, true)
		change(true)
		change(false)
		time.Sleep(950 * time.Millisecond) // fake time
		expect("while the broker may show the deleted topic", false, true)
		time.Sleep(100 * time.Millisecond)
		expect("after the fast refreshes", true, true)

		change(true)
		for range 21 {
			time.Sleep(fastRefresh / 2)
			v.ChangedByName([]string{"third"}, true)
		}
		expect("while other topics keep being deleted", true, true)
	})
}

func TestResponseAfterTheProofOfADeletion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(Topic{"a", id(1), 1}, Topic{"b", id(2), 1}, Topic{"other", id(3), 1})
		up := b.open(t, Options{Refresh: time.Second})
		<-up.Ready()
		b.with(func() { delete(b.topics, "a"); delete(b.topics, "b") })
		time.Sleep(10 * time.Second) // fake time
		v := up.Topics()
		v.ChangedByName([]string{"a"}, true)
		if v.IsMissing("a") || !v.SawDeletion(id(1)) || v.SawDeletion(id(2)) {
			t.Errorf("a is missing: %t, seen deletions: %t and %t", v.IsMissing("a"), v.SawDeletion(id(1)), v.SawDeletion(id(2)))
		}
	})
}
