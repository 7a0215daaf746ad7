package moves_test

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/ownership"
)

func inWorld(t *testing.T, name string, test func(w *world)) {
	t.Run(name, func(t *testing.T) { synctest.Test(t, func(t *testing.T) { test(newWorld(t, nil)) }) })
}

func (w *world) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

// expect runs a command for the group g.
func (w *world) expect(c coordinator.MoveOptions, want string) {
	w.t.Helper()
	got := run(w.t.Context(), w.kcoord, c, "g")
	if !strings.Contains(got, want) {
		w.t.Fatalf("got %q, want %q", got, want)
	}
}

// expectOwner checks the owner and the offset of the group g.
func (w *world) expectOwner(want *coordinator.Node, offset int64) {
	w.t.Helper()
	if w.owner("g", "") != want || offsetAt(want, "g") != offset {
		w.t.Fatalf("kcoord serves the group: %t; the expected owner has offset %d, want %d", w.owner("g", "") == w.kcoord, offsetAt(want, "g"), offset)
	}
}

// runningAtBroker returns a member of the group g that passes through kcoord, and has committed offset 1.
func (w *world) runningAtBroker(isConsumer bool) member {
	m := join(w.broker, "g", isConsumer)
	w.must(m.commit(w.owner("g", m.id), 1))
	return m
}

// runningAtKcoord is like runningAtBroker, but the group was taken, and has committed offset 2 since.
func (w *world) runningAtKcoord(isConsumer bool) member {
	m := w.runningAtBroker(isConsumer)
	w.expect(take, "moved")
	w.must(m.commit(w.kcoord, 2))
	return m
}

// crashAfter runs a command and crashes kcoord when some steps are durable. It reports whether the command had ended.
func (w *world) crashAfter(steps int, c coordinator.MoveOptions, meanwhile func(*coordinator.Node)) (hasEnded bool) {
	synctest.Wait() // background work must not keep a mutex while the disk is held, or the time would stand still
	w.disk.Hold()
	w.disk.Release(steps)
	ctx, cancel := context.WithCancel(w.t.Context())
	ended, old, oldDisk := make(chan string, 1), w.kcoord, w.disk
	go func() { ended <- run(ctx, old, c, "g") }()
	synctest.Wait()
	go meanwhile(old)
	<-time.After(time.Second)
	hasEnded, w.disk = len(ended) > 0, oldDisk.Durable()
	w.failWith(func(kmsg.Request) error { return errDown }) // the old process can only finish its writes to the old disk
	cancel()
	oldDisk.Release(-1)
	old.Close()
	<-ended
	w.must(oldDisk.Close())
	w.failWith(nil)
	w.start()
	<-time.After(2 * time.Minute)
	if moves := w.kcoord.Moves(); len(moves) > 0 {
		w.t.Fatalf("a move is left: %+v", moves)
	}
	return hasEnded
}

// eachCrash runs a test with a crash after 0, 1, 2 ... steps, for both kinds of groups. Both owners must occur.
func eachCrash(t *testing.T, test func(w *world, steps int, isConsumer bool) (hasEnded bool, owner *coordinator.Node)) {
	for _, isConsumer := range []bool{false, true} {
		endsAtKcoord := map[bool]bool{}
		for steps, hasEnded := 0, false; !hasEnded && !t.Failed(); steps++ {
			if steps > 100 {
				t.Fatal("the move never ends")
			}
			inWorld(t, fmt.Sprint("consumer=", isConsumer, "/steps=", steps), func(w *world) {
				var owner *coordinator.Node
				hasEnded, owner = test(w, steps, isConsumer)
				endsAtKcoord[owner == w.kcoord] = true
			})
		}
		if len(endsAtKcoord) != 2 {
			t.Errorf("all crashes end at the same owner: %v", endsAtKcoord)
		}
	}
}

func TestTakeSurvivesCrashes(t *testing.T) {
	eachCrash(t, func(w *world, steps int, isConsumer bool) (bool, *coordinator.Node) {
		m := w.runningAtBroker(isConsumer)
		hasEnded := w.crashAfter(steps, take, func(*coordinator.Node) {})
		owner := w.owner("g", m.id)
		w.expectOwner(owner, 1)
		w.must(m.commit(owner, 2)) // in its old generation
		if owner == w.broker {
			w.expect(take, "moved")
		}
		w.expectOwner(w.kcoord, 2)
		if membersAt(w.broker, "g") != 0 {
			w.t.Error("the broker still has the member")
		}
		return hasEnded, owner
	})
}

func TestGiveBackSurvivesCrashes(t *testing.T) {
	eachCrash(t, func(w *world, steps int, isConsumer bool) (bool, *coordinator.Node) {
		m := w.runningAtKcoord(isConsumer)
		hasEnded := w.crashAfter(steps, giveBack, func(n *coordinator.Node) { _, _ = try(n, m.rejoinRequest()) })
		owner := w.owner("g", "")
		w.expectOwner(owner, 2)
		status, _ := w.kcoord.Inspect(w.t.Context(), entity.Name{ID: "g"})
		if owner == w.broker && len(status.Records) > 0 {
			w.t.Errorf("private records are left: %v", status.Records)
		}
		return hasEnded, owner
	})
}

func TestTakeIsRefused(t *testing.T) {
	for want, prepare := range map[string]func(w *world){
		"refused: the broker does not have this group": func(*world) {},
		"sends no requests through kcoord":             func(w *world) { join(w.broker, "g", false) },
		"unchanged":                                    func(w *world) { w.must(outsider("g").commit(w.kcoord, 1)) },
		"producer 7 has pending offsets":               func(w *world) { commitInTxn(w.broker, "g", 1) }, // and no others
		"its state is PreparingRebalance": func(w *world) {
			w.runningAtBroker(false)
			w.broker.Group(member{group: "g"}.joinRequest(), func(group.Response, error) {})
		},
		`the broker's transactional id "x" commits to it`: func(w *world) {
			commitInTxn(w.broker, "g", 1)
			endTxn(w.broker, true)
			w.fake.Txns["x"] = kmsg.DescribeTransactionsResponseTransactionState{}
		},
		"lacks the right Read on this group": func(w *world) {
			w.runningAtBroker(false)
			w.failWith(failing(kmsg.Heartbeat, kerr.GroupAuthorizationFailed))
		},
		"may not read the topic __consumer_offsets": func(w *world) {
			w.runningAtBroker(false)
			w.failWith(failing(kmsg.Fetch, kerr.TopicAuthorizationFailed))
		},
		"raise group.max.session.timeout.ms": func(w *world) {
			w.runningAtBroker(false)
			w.config.MaxSessionTimeout = time.Minute
			w.kcoord.Configure(w.config)
		},
	} {
		inWorld(t, want, func(w *world) {
			prepare(w)
			w.expect(take, want)
		})
	}
}

func failing(key kmsg.Key, err error) func(kmsg.Request) error {
	return func(req kmsg.Request) error {
		if req.Key() == int16(key) {
			return err
		}
		return nil
	}
}

// whenHeld calls a function before kcoord's first request to the broker while the group g is held.
func (w *world) whenHeld(f func()) {
	w.failWith(func(kmsg.Request) error {
		if moves := w.kcoord.Moves(); len(moves) > 0 && moves[0].Serves == ownership.Nobody {
			w.failWith(nil)
			f()
		}
		return nil
	})
}

func TestTake(t *testing.T) {
	inWorld(t, "reads the log once for many groups, and a dry run changes nothing", func(w *world) {
		ids := []string{"a", "b", "g", "g"}
		for _, id := range append(ids, "other") {
			w.must(outsider(id).commit(w.broker, 1))
		}
		for _, want := range []coordinator.MoveStatus{coordinator.MovePlanned, coordinator.MoveDone} {
			results := 0
			w.fake.SentBatches = 0
			c := take
			c.DryRun = want == coordinator.MovePlanned
			w.must(w.kcoord.Move(w.t.Context(), ids, c, func(r coordinator.MoveReport) {
				if r.Status == want {
					results++
				}
			}))
			if results != 3 || w.fake.SentBatches != len(w.fake.Logs[0].Batches) {
				w.t.Errorf("%d groups are %s, after %d of %d batches", results, want, w.fake.SentBatches, len(w.fake.Logs[0].Batches))
			}
		}
		w.expectOwner(w.kcoord, 1)
		if w.owner("other", "") != w.broker {
			w.t.Error("another group was taken")
		}
	})
	for _, isCommit := range []bool{false, true} {
		inWorld(t, fmt.Sprint("waits for a transaction that begins at the last moment, commit=", isCommit), func(w *world) {
			w.must(outsider("g").commit(w.broker, 1))
			w.whenHeld(func() {
				commitInTxn(w.broker, "g", 2)
				time.AfterFunc(100*time.Millisecond, func() { endTxn(w.broker, isCommit) })
			})
			w.expect(take, "moved")
			w.expectOwner(w.kcoord, map[bool]int64{false: 1, true: 2}[isCommit])
		})
	}
	inWorld(t, "is repeated after a slow transaction", func(w *world) {
		w.must(outsider("g").commit(w.broker, 1))
		w.whenHeld(func() {
			commitInTxn(w.broker, "g", 2)
			time.AfterFunc(3*time.Second, func() { endTxn(w.broker, true) })
		})
		w.expect(take, "moved")
		w.expectOwner(w.kcoord, 2)
	})
	inWorld(t, "lets a producer end the transaction that it has interrupted", func(w *world) {
		w.must(outsider("g").commit(w.broker, 1))
		var isOpen atomic.Bool
		var interrupted int64
		isHeld := func() bool { moves := w.kcoord.Moves(); return len(moves) > 0 && moves[0].Serves == ownership.Nobody }
		w.failWith(func(kmsg.Request) error {
			if interrupted == 4 || !isHeld() || isOpen.Swap(true) {
				return nil
			}
			interrupted++
			commitInTxn(w.broker, "g", 1+interrupted)
			go func() { // the producer lacks the response, and repeats its request after a pause
				for free := 0; free < 20; free++ {
					<-time.After(10 * time.Millisecond)
					if isHeld() {
						free = 0
					}
				}
				isOpen.Store(false)
				endTxn(w.broker, true)
			}()
			return nil
		})
		w.expect(take, "moved")
		w.expectOwner(w.kcoord, 5)
	})
	for want, fault := range map[string]func(w *world){
		"has pending offsets": func(w *world) { commitInTxn(w.broker, "g", 2) },
		"the broker is down":  func(w *world) { w.failWith(func(kmsg.Request) error { return errDown }) },
		"did not answer in time: run the command again": func(w *world) {
			w.failWith(func(kmsg.Request) error { return context.DeadlineExceeded })
		},
		"PreparingRebalance": func(w *world) { w.broker.Group(member{group: "g"}.joinRequest(), func(group.Response, error) {}) },
	} {
		inWorld(t, "is undone: "+want, func(w *world) {
			m := w.runningAtBroker(false)
			w.whenHeld(func() { fault(w) })
			w.expect(take, want)
			w.must(m.commit(w.broker, 3))
			w.expectOwner(w.broker, 3)
		})
	}
	inWorld(t, "serves the group while the broker cannot remove its members", func(w *world) {
		m := w.runningAtBroker(false)
		w.failWith(failing(kmsg.LeaveGroup, errDown))
		ctx, interrupt := context.WithTimeout(w.t.Context(), time.Second)
		defer interrupt()
		run(ctx, w.kcoord, take, "g")
		w.must(m.commit(w.kcoord, 2))
		w.expect(giveBack, "another move")
		w.failWith(nil)
		<-time.After(15 * time.Second)
		if membersAt(w.broker, "g") != 0 {
			w.t.Error("the move has ended with its command")
		}
	})
	inWorld(t, "twice at once", func(w *world) {
		w.runningAtBroker(true)
		results := make(chan string)
		for range 2 {
			go func() { results <- run(w.t.Context(), w.kcoord, take, "g") }()
		}
		both := <-results + <-results
		if strings.Count(both, "moved") != 1 {
			w.t.Errorf("the results are %q", both)
		}
		w.expectOwner(w.kcoord, 1)
	})
}

func TestGiveBack(t *testing.T) {
	inWorld(t, "waits for a transaction", func(w *world) {
		w.must(outsider("g").commit(w.kcoord, 1))
		commitInTxn(w.kcoord, "g", 2)
		w.expect(giveBack, "did not end within")
		time.AfterFunc(time.Second, func() { endTxn(w.kcoord, true) })
		w.expect(giveBack, "moved")
		w.expectOwner(w.broker, 2)
		w.expect(giveBack, "unchanged")
	})
	inWorld(t, "is undone if a member keeps its partitions", func(w *world) {
		m := w.runningAtKcoord(false)
		w.expect(giveBack, "did not give up its partitions")
		w.must(m.commit(w.kcoord, 3))
	})
	inWorld(t, "is undone if the broker goes down", func(w *world) {
		w.must(outsider("g").commit(w.kcoord, 1))
		w.whenHeld(func() { w.failWith(func(kmsg.Request) error { return errDown }) })
		w.expect(giveBack, "the broker is down")
		w.expectOwner(w.kcoord, 1)
	})
	inWorld(t, "is refused if a member bypasses kcoord", func(w *world) {
		w.must(outsider("g").commit(w.kcoord, 1))
		join(w.broker, "g", false)
		w.expect(giveBack, "members at the broker")
	})
	inWorld(t, "is refused if the broker lacks the members' protocol", func(w *world) {
		join(w.kcoord, "g", true)
		w.failWith(failing(kmsg.ConsumerGroupDescribe, cluster.ErrUnsupported))
		w.expect(giveBack, "does not serve the consumer protocol")
	})
	inWorld(t, "restarts the broker's retention time", func(w *world) {
		m := w.runningAtKcoord(false)
		do[any](w.kcoord, group.Leave{LeaveGroupRequest: &kmsg.LeaveGroupRequest{Group: "g", Members: []kmsg.LeaveGroupRequestMember{{MemberID: m.id}}}})
		<-time.After(w.config.Retention - time.Hour)
		w.expect(giveBack, "moved")
		<-time.After(2 * time.Hour)
		w.expectOwner(w.broker, 2)
	})
	inWorld(t, "restarts the broker's retention time if the last member has died", func(w *world) {
		m := w.runningAtKcoord(false)
		for end := time.Now().Add(w.config.Retention - time.Hour); time.Now().Before(end); {
			w.must(m.commit(w.kcoord, 2))
			<-time.After(9 * time.Minute)
		}
		<-time.After(30 * time.Second) // its session ends during the move
		w.expect(giveBack, "moved")
		<-time.After(2 * time.Hour)
		w.expectOwner(w.broker, 2)
	})
	inWorld(t, "lets no offset expire", func(w *world) {
		m := w.runningAtKcoord(true)
		for end := time.Now().Add(w.config.Retention + time.Hour); time.Now().Before(end); {
			do[any](w.kcoord, group.ConsumerHeartbeat{ConsumerGroupHeartbeatRequest: &kmsg.ConsumerGroupHeartbeatRequest{
				Group: "g", MemberID: m.id, MemberEpoch: m.generation, RebalanceTimeoutMillis: -1,
			}})
			<-time.After(30 * time.Minute)
		}
		w.config.RetentionCheckInterval = time.Second
		w.kcoord.Configure(w.config)
		<-time.After(2 * time.Minute)
		time.AfterFunc(time.Second, func() { do[any](w.kcoord, m.rejoinRequest()) })
		w.whenHeld(func() {
			down := time.Now()
			w.failWith(func(kmsg.Request) error { return map[bool]error{true: errDown}[time.Since(down) < 5*time.Second] })
		})
		w.expect(giveBack, "moved")
		w.expectOwner(w.broker, 2)
	})
	inWorld(t, "waits for a write without a response", func(w *world) {
		w.must(outsider("g").commit(w.kcoord, 1))
		w.failWith(failing(kmsg.OffsetCommit, errDown))
		w.expect(giveBack, "may arrive within")
		w.failWith(nil)
		began := time.Now()
		w.expect(giveBack, "moved")
		if time.Since(began) < 50*time.Second {
			w.t.Errorf("it has waited for %s", time.Since(began))
		}
	})
	inWorld(t, "checks the group again after it has waited for a late write", func(w *world) {
		w.must(outsider("g").commit(w.kcoord, 1))
		w.failWith(failing(kmsg.OffsetCommit, errDown))
		w.expect(giveBack, "may arrive within")
		w.failWith(func(kmsg.Request) error {
			if w.isHeld("g") {
				w.t.Error("the move has begun although another client has committed at the broker")
			}
			return nil
		})
		time.AfterFunc(30*time.Second, func() { _ = outsider("g").commit(w.broker, 9) }) // during the wait
		w.expect(giveBack, "has offset 9 at the broker")
		w.expectOwner(w.kcoord, 1)
	})
	inWorld(t, "does not wait for a member that it removed before a restart", func(w *world) {
		a := join(w.kcoord, "g", false)
		joined := make(chan group.Response, 1)
		w.kcoord.Group(member{group: "g"}.joinRequest(), func(r group.Response, _ error) { joined <- r })
		a.generation = do[*kmsg.JoinGroupResponse](w.kcoord, a.joinRequest()).Generation
		do[any](w.kcoord, group.Sync{SyncGroupRequest: &kmsg.SyncGroupRequest{Group: "g", MemberID: a.id, Generation: a.generation}})
		b := member{group: "g", id: (<-joined).(*kmsg.JoinGroupResponse).MemberID}
		w.must(a.commit(w.kcoord, 1))
		w.kcoord.GiveBackSoon("g")
		synctest.Wait()
		do[any](w.kcoord, a.joinRequest())
		w.kcoord.Close()
		w.start()
		do[any](w.kcoord, b.joinRequest())
		<-time.After(time.Second)
		w.expectOwner(w.broker, 1)
	})
	inWorld(t, "for a streams group leaves members alone", func(w *world) {
		m := w.runningAtKcoord(true)
		for _, want := range []bool{false, true, true} {
			isAtBroker, err := w.kcoord.GiveBackEmpty(w.t.Context(), "g", "streams")
			if isAtBroker != want || err != nil {
				w.t.Fatalf("got %t, %v, want %t", isAtBroker, err, want)
			}
			_, _ = try(w.kcoord, group.Leave{LeaveGroupRequest: &kmsg.LeaveGroupRequest{Group: "g", Members: []kmsg.LeaveGroupRequestMember{{MemberID: m.id}}}})
		}
		w.expectOwner(w.broker, 2)
	})
	inWorld(t, "in the background, and a late consumer is told to join again", func(w *world) {
		w.must(outsider("g").commit(w.kcoord, 1))
		m := join(w.kcoord, "g", true)
		w.kcoord.GiveBackSoon("g")
		synctest.Wait()
		do[any](w.kcoord, m.rejoinRequest())
		<-time.After(time.Second)
		w.expectOwner(w.broker, 1)
		code := do[*group.ConsumerReply](w.broker, m.rejoinRequest()).ErrorCode
		if code != kerr.UnknownMemberID.Code {
			w.t.Errorf("the broker answers %v", kerr.ErrorForCode(code))
		}
	})
}
