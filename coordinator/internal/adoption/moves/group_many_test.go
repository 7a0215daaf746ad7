package moves_test

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/internal/cluster/topiclog"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/internal/model/ownership"
	"github.com/kcoord/kcoord/internal/wait"
)

// addIdleGroups creates groups at the broker. The name of each is its offset.
func (w *world) addIdleGroups(n int) (ids []string) {
	w.delay, w.rights = time.Millisecond, 1<<kmsg.ACLOperationRead|1<<kmsg.ACLOperationDelete
	for i := range int64(n) {
		ids = append(ids, fmt.Sprint(i))
		w.must(outsider(ids[i]).commit(w.broker, i))
	}
	return ids
}

// expectAll checks the groups of addIdleGroups.
func (w *world) expectAll(ids []string, owner *coordinator.Node, added int64) {
	w.t.Helper()
	for _, id := range ids {
		want, _ := strconv.ParseInt(id, 10, 64)
		if n := w.owner(id, ""); n != owner || offsetAt(n, id) != want+added {
			w.t.Fatalf("group %s has the offset %d, want %d; it has the right owner: %t", id, offsetAt(n, id), want+added, n == owner)
		}
	}
}

// runAll returns the groups of each final status.
func (w *world) runAll(c coordinator.MoveOptions, ids []string) map[coordinator.MoveStatus][]string {
	results := map[coordinator.MoveStatus][]string{}
	w.must(w.kcoord.Move(w.t.Context(), ids, c, func(r coordinator.MoveReport) { results[r.Status] = append(results[r.Status], r.Name) }))
	return results
}

// countWork counts the requests without commits, which have only one group, and the syncs of a disk that needs 5 ms for each.
func (w *world) countWork(work func()) (requests, syncs int) {
	var sent atomic.Int32
	w.failWith(func(req kmsg.Request) error {
		if req.Key() != kmsg.OffsetCommit.Int16() {
			sent.Add(1)
		}
		return nil
	})
	ctx, stop := context.WithCancel(w.t.Context())
	var disk sync.WaitGroup
	w.disk.Hold()
	disk.Go(func() {
		for wait.Sleep(ctx, 5*time.Millisecond) == nil {
			if n := w.disk.Pending(); n > 0 {
				w.disk.Release(n)
				syncs++
			}
		}
	})
	work()
	stop()
	disk.Wait()
	w.disk.Release(-1)
	return int(sent.Load()), syncs
}

func TestManyGroupsShareTheirWork(t *testing.T) {
	inWorld(t, "take and give back", func(w *world) {
		ids := w.addIdleGroups(256)
		w.fake.MaxBatches = 0
		w.must(outsider("g").commit(w.broker, 1))
		w.expect(take, "moved") // the first move holds a mutex during a sync, which would stop the fake clock
		for _, step := range []struct {
			name  string
			run   coordinator.MoveOptions
			owner *coordinator.Node
		}{{"plan", planTake, w.broker}, {"take", take, w.kcoord}, {"give-back", giveBack, w.broker}} {
			requests, syncs := w.countWork(func() { w.runAll(step.run, ids) })
			if requests > 5*len(ids) || syncs > len(ids) {
				w.t.Errorf("the %s of %d groups needs %d requests and %d syncs", step.name, len(ids), requests, syncs)
			}
			w.expectAll(ids, step.owner, 0)
		}
	})
}

func TestGroupOfABatchFailsAlone(t *testing.T) {
	inWorld(t, "an open transaction", func(w *world) {
		ids := w.addIdleGroups(40)
		commitInTxn(w.broker, "7", 99)
		if refused := w.runAll(take, ids)[coordinator.MoveRefused]; !slices.Equal(refused, []string{"7"}) {
			w.t.Errorf("refused: %v", refused)
		}
		w.expectAll(ids[7:8], w.broker, 0)
		w.expectAll(slices.Delete(ids, 7, 8), w.kcoord, 0)
	})
}

// Each group commits just before it reads the log. For most of them, another group's read is in flight by then.
func TestBatchLosesNoLateCommit(t *testing.T) {
	inWorld(t, "take", func(w *world) {
		ids := w.addIdleGroups(8)
		w.delay = 10 * time.Millisecond
		w.failWith(func(req kmsg.Request) error {
			if r, is := req.(*kmsg.DescribeGroupsRequest); is && w.isHeld(r.Groups[0]) {
				n, _ := strconv.ParseInt(r.Groups[0], 10, 64)
				time.Sleep(time.Duration(n) * 7 * time.Millisecond)
				return outsider(r.Groups[0]).commit(w.broker, n+100)
			}
			return nil
		})
		w.runAll(take, ids)
		w.expectAll(ids, w.kcoord, 100)
	})
}

func (w *world) isHeld(id string) bool {
	return slices.ContainsFunc(w.kcoord.Moves(), func(m ownership.Moving) bool { return m.ID == id && m.Serves == ownership.Nobody })
}

func TestGroupInUseWaitsForNoBatch(t *testing.T) {
	inWorld(t, "take", func(w *world) {
		ids := append(w.addIdleGroups(40), "1-member", "1-outsider")
		m := join(w.broker, "1-member", false)
		w.owner(m.group, m.id)
		w.must(outsider("1-outsider").commit(w.broker, 1))
		_, err := w.kcoord.Owner(w.t.Context(), ownership.Question{Name: entity.Name{ID: "1-outsider"}, Passage: &history.Passage{}})
		w.must(err)
		w.failWith(func(kmsg.Request) error {
			moving := w.kcoord.Moves()
			if len(moving) > 1 && slices.ContainsFunc(moving, func(m ownership.Moving) bool { return strings.HasPrefix(m.ID, "1-") }) {
				w.t.Errorf("a group in use is one of %d that move", len(moving))
			}
			return nil
		})
		if moved := w.runAll(take, ids)[coordinator.MoveDone]; len(moved) != len(ids) {
			w.t.Errorf("moved: %v", moved)
		}
	})
}

func TestInterruptedCommandCanRunAgain(t *testing.T) {
	inWorld(t, "take and give back", func(w *world) {
		ids := w.addIdleGroups(600)
		for i, c := range []coordinator.MoveOptions{take, giveBack} {
			ctx, interrupt := context.WithCancel(w.t.Context())
			err := w.kcoord.Move(ctx, ids, c, func(r coordinator.MoveReport) {
				if r.Status == coordinator.MoveDone {
					interrupt()
				}
			})
			interrupt()
			time.Sleep(time.Second) // the moves that have begun go on
			if results := w.runAll(c, ids); err == nil || len(results[coordinator.MoveDone]) == 0 || len(results[coordinator.MoveRefused]) > 0 {
				w.t.Errorf("after the error %v, the second run has the results %v", err, results)
			}
			w.expectAll(ids, []*coordinator.Node{w.kcoord, w.broker}[i], 0)
		}
	})
}

func TestSlowBatchIsRepeatedAlone(t *testing.T) {
	inWorld(t, "take", func(w *world) {
		ids := w.addIdleGroups(10)
		var isSlow atomic.Bool
		w.failWith(func(req kmsg.Request) error {
			if req.Key() == kmsg.ListOffsets.Int16() && len(w.kcoord.Moves()) > 1 && !isSlow.Swap(true) {
				time.Sleep(3 * time.Second)
				return topiclog.ErrThrottled
			}
			return nil
		})
		if results := w.runAll(take, ids); !isSlow.Load() || len(results[coordinator.MoveDone]) != len(ids) {
			w.t.Errorf("slow: %t, results: %v", isSlow.Load(), results)
		}
	})
}

func TestGiveBackBeginsWithStoppedGroups(t *testing.T) {
	inWorld(t, "give back", func(w *world) {
		ids := w.addIdleGroups(100)
		w.runAll(take, ids)
		time.Sleep(time.Minute)
		m := join(w.kcoord, "0-member", false)
		w.owner(m.group, m.id)
		const assigner = "0-assigner" // commits without being a member
		w.must(outsider(assigner).commit(w.kcoord, 1))
		done, before := 0, -1
		ctx, interrupt := context.WithCancel(w.t.Context())
		defer interrupt()
		_ = w.kcoord.Move(ctx, append(ids, m.group, assigner), giveBack, func(r coordinator.MoveReport) { // ends with the interrupt
			if (r.Name == m.group || r.Name == assigner) && before < 0 {
				before = done
				interrupt()
			} else if r.Status == coordinator.MoveDone {
				done++
			}
		})
		if before != len(ids) {
			w.t.Errorf("a group in use has moved after %d of %d stopped groups", before, len(ids))
		}
	})
}

func TestGroupWithALateWriteDelaysNoGroupInUse(t *testing.T) {
	inWorld(t, "give back", func(w *world) {
		ids := w.addIdleGroups(100)
		w.runAll(take, ids)
		<-time.After(time.Minute) // the groups now count as stopped
		late := ids[0]
		w.failWith(failing(kmsg.OffsetCommit, errDown))
		if got := run(w.t.Context(), w.kcoord, giveBack, late); !strings.Contains(got, "may arrive within") {
			w.t.Fatalf("the give-back without a response: %s", got)
		}
		w.failWith(nil)
		w.must(outsider("in-use").commit(w.kcoord, 1))
		moved := w.runAll(giveBack, append(ids, "in-use"))[coordinator.MoveDone]
		if i := slices.Index(moved, late); i != len(ids) {
			w.t.Errorf("the group with the late write has index %d among %d moved groups, want %d", i, len(moved), len(ids))
		}
		w.expectAll(ids, w.broker, 0)
	})
}
