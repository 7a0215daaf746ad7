package history

import (
	"strings"
	"testing"
	"time"

	"github.com/kcoord/kcoord/api/admin/adminpb"
)

func TestUndoAfterTheClockWentBack(t *testing.T) {
	for name, isWatching := range map[string]bool{"coordinated": false, "watched": true} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(isWatching)
			w.run(t, time.Hour, func() {
				w.consume(60, "a", "b")
				w.reset(60, 10, "a", "b")
			})
			w.run(t, time.Minute, func() {
				began := time.Now()
				w.expect(undo(), "a=60")
				w.expect(restoreTo(began), wrongClock)
				w.consume(20, "a", "b")
				w.reset(20, 0, "a", "b")
				w.expect(undo(), "a=20")
				w.expectMany(&adminpb.PlanRestoresRequest{Each: undo()}, wrongClock)
				w.expectMany(&adminpb.PlanRestoresRequest{Each: undo(), SinceMs: began.UnixMilli()}, wrongClock)

				// The page and the list show the last event as the latest one.
				req := eventsRequest()
				req.Group, req.Limit = "a", 1
				if last := must(w.api.ListGroupEvents(w.t.Context(), req)).GetEvents()[0]; last.GetChanges()[0].GetBefore() != 20 {
					w.t.Errorf("the last event is %v", last)
				}
			})
		})
	}
}

func TestPlansAfterTheClockHasCaughtUp(t *testing.T) {
	w := newWorld(false)
	w.run(t, time.Hour, func() {
		w.consume(60, "a", "b")
		w.reset(60, 10, "a", "b")
		advance(time.Minute) // for a sample
	})
	var beforeReset, reset time.Time
	w.run(t, time.Minute, func() {
		w.consume(20, "a", "b")
		beforeReset, reset = time.Now().Add(-time.Millisecond), time.Now()
		w.reset(20, 0, "a", "b")
		w.expect(restoreTo(beforeReset), "a=20")
	})
	w.run(t, 3*time.Hour, func() {
		w.expect(undo(), "a=20")
		w.expect(restoreTo(beforeReset), wrongClock)
		w.expect(forced(restoreTo(beforeReset)), "a=20")
		w.expectMany(&adminpb.PlanRestoresRequest{Each: undo()}, wrongClock)
		w.expectMany(&adminpb.PlanRestoresRequest{Each: undo(), SinceMs: beforeReset.UnixMilli()}, wrongClock)
		chosen := &adminpb.PlanRestoreRequest{Target: &adminpb.PlanRestoreRequest_UndoEventMs{UndoEventMs: reset.UnixMilli()}}
		w.expectMany(&adminpb.PlanRestoresRequest{Each: chosen}, "a=20 b=20")

		w.reset(0, 3, "a", "b") // each run has its own topic id
		w.reset(3, 5, "a", "b")
		w.expectMany(&adminpb.PlanRestoresRequest{Each: undo()}, "a=3 b=3")
	})
}

// The sample of the offset 60 has a later time than the reset that has followed it.
func TestOutdatedSample(t *testing.T) {
	w := newWorld(false)
	w.run(t, 0, func() {
		w.consume(60, "a")
		advance(time.Minute)
	})
	w.run(t, 20*time.Second, func() { w.reset(60, 10, "a") })
	w.run(t, 3*time.Hour, func() { w.expect(restoreTo(time.Now()), wrongClock) })
}

func TestRestoreOfTheLatestDeletion(t *testing.T) {
	w := newWorld(false)
	deleteAt := func(offset int64) {
		w.commit("a", offset)
		must(w.api.DeleteGroup(w.t.Context(), &adminpb.DeleteGroupRequest{Group: "a"}))
	}
	w.run(t, time.Hour, func() { deleteAt(60) })
	w.run(t, 0, func() {
		deleteAt(20)
		// This node knows no topic ids, so the plan needs force.
		w.expect(forced(&adminpb.PlanRestoreRequest{Target: &adminpb.PlanRestoreRequest_Deleted{Deleted: true}}), "a=20")
	})
}

// The offset 60 is from after both refused times, but its sample has an earlier date.
func TestRestoreAfterTheClockWasBehind(t *testing.T) {
	w := newWorld(false)
	var early, late time.Time
	w.run(t, 0, func() {
		w.consume(20, "a")
		advance(5 * time.Minute)
		early = time.Now()
		advance(time.Hour)
		late = time.Now()
	})
	w.run(t, 10*time.Minute, func() {
		advance(time.Minute)
		w.consume(60, "a")
		advance(2 * time.Minute)
	})
	w.run(t, 69*time.Minute, func() {
		w.expect(restoreTo(late), wrongClock)
		w.expect(restoreTo(late.Add(30*time.Second)), wrongClock)
		w.expect(restoreTo(early), "a=20")
		corrected := time.Now()
		w.consume(70, "a")
		w.expect(restoreTo(corrected), "a=60")
	})
}

func TestPlansTakeTheEarlierTime(t *testing.T) {
	for name, isWatching := range map[string]bool{"coordinated": false, "watched": true} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(isWatching)
			callersTime := func() time.Time { return time.Now().Add(10 * time.Minute) }
			fromCaller := func(req *adminpb.PlanRestoreRequest) *adminpb.PlanRestoreRequest {
				req.NowMs = callersTime().UnixMilli()
				return req
			}
			w.run(t, 0, func() {
				w.consume(10, "a", "b")
				advance(3 * time.Minute)
				at := callersTime()
				advance(time.Second)
				w.consume(20, "a", "b")
				advance(15 * time.Minute)
				w.consume(30, "a", "b")
				w.expect(restoreTo(at), "a=20")
				w.expect(fromCaller(restoreTo(at)), "a=10")
				w.expectMany(&adminpb.PlanRestoresRequest{Each: fromCaller(restoreTo(at))}, "a=10 b=10")
				early := restoreTo(at.Add(-10 * time.Minute))
				early.NowMs = time.Now().Add(-10 * time.Minute).UnixMilli()
				w.expect(early, "a=10")

				since := callersTime()
				w.reset(30, 0, "a")
				until, second := callersTime(), time.Now().UnixMilli()
				w.reset(30, 0, "b")
				for _, unclear := range []*adminpb.PlanRestoresRequest{
					{SinceMs: since.UnixMilli()},
					{SinceMs: at.UnixMilli(), UntilMs: until.Add(-time.Second).UnixMilli()},
				} {
					unclear.Each = fromCaller(undo())
					var m manyPlans
					if err := m.receive(w.t.Context(), w.api, unclear); err == nil || !strings.Contains(err.Error(), "cannot tell which changes --since and --until include") {
						w.t.Errorf("an undo of the unclear range %v got %v", unclear, err)
					}
				}
				// kcoord prints ranges with the times of changes.
				w.expectMany(&adminpb.PlanRestoresRequest{Each: fromCaller(undo()), SinceMs: second, UntilMs: second}, "b=30")
			})
		})
	}
}
