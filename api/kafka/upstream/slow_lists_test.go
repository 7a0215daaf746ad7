package upstream

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// waitWorld is a view of fake brokers with the topics "a" and "b", in fake time. Its clock refreshes it each second.
type waitWorld struct {
	*testing.T
	fleet   fleet
	up      *Broker
	deleted *deletions
}

func openWaitWorld(t *testing.T, f fleet, isGateway bool) waitWorld {
	t.Cleanup(func() { time.Sleep(time.Hour) }) // until the brokers have ended their lists
	w := waitWorld{T: t, fleet: f, deleted: &deletions{}}
	if isGateway {
		w.up = f.open(t, w.deleted)
	} else {
		w.up = f[1].open(t, Options{Addr: "node:1", DialTo: f.dial, OnDeleted: w.deleted.deleted})
		<-w.up.Ready()
	}
	return w
}

func twoTopics(brokers int32) fleet {
	return newFleet(brokers, Topic{"a", id(1), 1}, Topic{"b", id(2), 1})
}

// serveFor verifies the topic "a" several times a second, and returns how long those calls have waited in all.
func (w waitWorld) serveFor(d time.Duration) (waited time.Duration) {
	w.Helper()
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(330 * time.Millisecond) {
		began := time.Now()
		if err := w.up.Topics().Verify(w.Context(), []string{"a"}); err != nil || w.up.Topics().IsSilent() {
			w.Fatalf("a consumer waits: %v, %v", err, w.up.Down())
		}
		waited += time.Since(began)
	}
	return waited
}

var waitLayouts = map[string]struct {
	brokers   int32
	isGateway bool
}{"sidecar": {1, false}, "gateway of one": {1, true}, "gateway of three": {3, true}}

func TestNoClientWaitsForSlowLists(t *testing.T) {
	for _, delay := range []time.Duration{2 * time.Second, 4 * time.Second, 40 * time.Second, 2 * listTimeout} {
		for name, c := range waitLayouts {
			t.Run(fmt.Sprint(name, ", ", delay), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					w, lists := openWaitWorld(t, twoTopics(c.brokers), c.isGateway), 0
					w.fleet[1].with(func() {
						w.fleet[1].odd = func(req *kmsg.MetadataRequest, _ *kmsg.MetadataResponse) bool {
							if req.Topics == nil {
								lists++
							}
							return true
						}
					})
					w.fleet.each(func(b *broker) { b.listDelay = delay })
					if waited := w.serveFor(2 * time.Minute); waited > slowList {
						t.Errorf("consumers have waited for %v", waited)
					}
					w.fleet.each(func(b *broker) { b.topics["new"] = Topic{"new", id(3), 1} })
					w.up.Topics().ChangedByName([]string{"new"}, false)
					if err := w.up.Topics().Ask(t.Context(), nil, [][16]byte{id(3)}); err != nil || w.up.Topics().Asked("new") == nil {
						t.Errorf("a new topic is not found: %v", err)
					}
					w.fleet[1].with(func() {
						if lists > 12 {
							t.Errorf("the broker has got %d requests for all topics", lists)
						}
					})
				})
			})
		}
	}
}

func TestSlowBrokersOnlyDelayClients(t *testing.T) {
	for _, delay := range []time.Duration{1300 * time.Millisecond, 2 * time.Second} {
		for name, c := range waitLayouts {
			t.Run(fmt.Sprint(name, ", ", delay), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					w := openWaitWorld(t, twoTopics(c.brokers), c.isGateway)
					w.fleet.each(func(b *broker) { b.metadataDelay = delay })
					time.Sleep(5 * time.Second) // the first slow refresh also waits for a list
					w.serveFor(50 * time.Second)
				})
			})
		}
	}
}

func TestSilentBrokerEndsTheWaitInTime(t *testing.T) {
	for lastResponse, want := range map[time.Duration]time.Duration{100 * time.Millisecond: verifyWait, 2200 * time.Millisecond: 2 * verifyWait} {
		synctest.Test(t, func(t *testing.T) {
			w := openWaitWorld(t, twoTopics(1), false)
			w.fleet.each(func(b *broker) { b.metadataDelay = lastResponse })
			go w.up.Topics().Ask(t.Context(), []string{"other"}, nil)
			synctest.Wait()
			w.fleet.each(func(b *broker) { b.hangs = true })
			began := time.Now()
			if err := w.up.Topics().Verify(t.Context(), []string{"a"}); !errors.Is(err, context.DeadlineExceeded) || time.Since(began) != want {
				t.Errorf("got %v after %v, want a timeout after %v", err, time.Since(began), want)
			}
		})
	}
}

func TestSlowListsStillShowChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := twoTopics(3)
		f.each(func(b *broker) { b.listDelay = 4 * time.Second })
		w := openWaitWorld(t, f, true)
		if _, isListed := w.up.Topics().Catalog().ByName("b"); !isListed {
			t.Error("the first catalog lacks a topic")
		}
		markers := w.up.Markers()
		defer markers.Close()
		if _, err := markers.Survey(t.Context(), nil); err != nil {
			t.Errorf("transactions wait after a start: %v", err)
		}
		f.each(func(b *broker) {
			delete(b.topics, "b")
			b.topics["new"] = Topic{"new", id(3), 1}
		})
		w.serveFor(time.Minute)
		if w.deleted.String() != "b" || w.up.Topics().Find([]byte("new")) == nil {
			t.Errorf("deleted %q, and the new topic is %v", w.deleted, w.up.Topics().Find([]byte("new")))
		}

		f.each(func(b *broker) { b.hangs = true })
		time.Sleep(2 * defaultTimeout)
		if !w.up.Topics().IsSilent() {
			t.Error("brokers that hang count as slow")
		}

		f.each(func(b *broker) { b.hangs, b.listDelay = false, 0 })
		time.Sleep(2 * slowFor)
		f.each(func(b *broker) { b.topics["later"] = Topic{"later", id(4), 1} })
		time.Sleep(2 * time.Second)
		if w.up.Topics().Find([]byte("later")) == nil {
			t.Error("lists are fast again, but refreshes are not")
		}
	})
}

func TestDeletionBesideAnUnreachableBroker(t *testing.T) {
	for name, c := range map[string]struct {
		fail    func(*broker)
		maxWait time.Duration
	}{
		"down":               {func(b *broker) { b.down = true }, 0},
		"hangs":              {func(b *broker) { b.hangs = true }, 7 * time.Second},
		"no new connections": {func(b *broker) { b.dropsDials = true }, 20 * time.Second},
	} {
		for brokers, want := range map[int32]string{2: "", 3: "b"} {
			t.Run(fmt.Sprint(name, ", one of ", brokers), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					w := openWaitWorld(t, twoTopics(brokers), true)
					time.Sleep(time.Second)
					w.fleet[2].with(func() { c.fail(w.fleet[2]) })
					w.fleet.each(func(b *broker) { delete(b.topics, "b") })
					if waited := w.serveFor(time.Minute); waited > c.maxWait {
						t.Errorf("the consumers of another topic have waited for %v", waited)
					}
					if w.deleted.String() != want {
						t.Errorf("deleted %q, want %q", w.deleted, want)
					}
				})
			})
		}
	}
}

// Markers ask another broker each time that a route is missing or wrong.
func TestLinksDoNotMoveOnToABrokerThatHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := openWaitWorld(t, twoTopics(3), true)
		w.fleet[2].with(func() { w.fleet[2].hangs = true })
		time.Sleep(2 * defaultTimeout)
		markers := w.up.Markers()
		defer markers.Close()
		for range 4 {
			if _, err := markers.Route(t.Context(), []string{"a"}); err != nil {
				t.Fatal(err)
			}
		}
	})
}
