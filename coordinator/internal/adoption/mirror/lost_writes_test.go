package mirror

import (
	"context"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/kcoord/kcoord/coordinator/internal/adoption/commitlog"
	"github.com/kcoord/kcoord/internal/cluster/topiclog"
)

// loseWrites mirrors the offsets 10 and 20, and then some changes. The broker loses these changes in an election.
func (w *world) loseWrites(changes ...[]int64) {
	w.mirrored(10, 20)
	survivor := commitlog.Commit{Time: time.Now().Add(-time.Second), PrecedesElection: true}
	for _, values := range changes {
		w.commit("g", values...)
		w.pass(soon)
	}
	w.put(w.copy, "g", 10, 20)
	w.do(func() { w.latest = survivor })
}

func TestBrokerLosesWrites(t *testing.T) {
	for name, c := range map[string]struct {
		changes [][]int64
		want    []int64
	}{
		"commits":    {[][]int64{{11, 21}, {12, 21}, {13, 23}}, []int64{13, 23}},
		"a reset":    {[][]int64{{0, 0}}, []int64{0, 0}},
		"a deletion": {[][]int64{{10, -1}}, []int64{10}},
	} {
		run(t, name, func(w *world) {
			w.loseWrites(c.changes...)
			w.restart()
			w.pass(later)
			w.expect("g", "", c.want...)
			w.expectWarnings(0)
			if w.logReads != 1 {
				w.t.Errorf("the broker's log was read %d times", w.logReads)
			}
		})
	}
	run(t, "before a give-back", func(w *world) {
		w.loseWrites([]int64{11})
		w.expectError(w.Check(w.t.Context(), "g"), "")
		w.expectError(w.Flush(w.t.Context(), "g"), "")
		w.expect("g", "", 11, 20)
	})
	run(t, "the log is long", func(w *world) {
		w.loseWrites([]int64{11})
		w.do(func() { w.logErr = commitlog.ErrStillReading })
		w.commit("g", 12)
		w.pass(10 * maxUnexplained)
		w.do(func() { w.logErr = context.DeadlineExceeded }) // the time of reading does not count as unreadable
		w.pass(maxUnexplained / 2)
		w.expect("g", "", 10, 20)
		w.do(func() { w.logErr = nil })
		w.pass(maxUnexplained)
		w.expect("g", "", 12, 20)
	})
	run(t, "the log is unreadable for a moment", func(w *world) {
		w.loseWrites([]int64{11})
		w.do(func() { w.logErr = context.DeadlineExceeded })
		w.commit("g", 12)
		w.pass(soon)
		w.expect("g", "", 10, 20)
		w.do(func() { w.logErr = nil })
		w.pass(soon)
		w.expect("g", "", 12, 20)
	})
}

func TestBypassIsNoLostWrite(t *testing.T) {
	for name, change := range map[string]func(*world){
		"a commit before an election": func(w *world) { w.latest.Time = time.Now() },
		"the broker's clock is slow":  func(w *world) { w.latest.PrecedesElection = false },
		"the log is denied":           func(w *world) { w.logErr = topiclog.ErrDenied },
		"the log stays unreadable":    func(w *world) { w.logErr = context.DeadlineExceeded },
	} {
		run(t, name, func(w *world) {
			w.loseWrites([]int64{11})
			w.do(func() { change(w) })
			w.commit("g", 12)
			w.pass(later)
			w.expect("g", BypassOffsets, 10, 20)
			w.do(func() { w.latest, w.logErr = commitlog.Commit{PrecedesElection: true}, nil })
			w.pass(later)
			w.expect("g", BypassOffsets, 10, 20)
			if problem := w.Status("g").Problem; strings.Contains(problem, "import") {
				w.t.Errorf("kcoord has not restarted, but says: %s", problem)
			}
		})
	}
}

func TestKcoordLosesWrites(t *testing.T) {
	run(t, "a reset", func(w *world) {
		w.mirrored(1000)
		survivors := maps.Clone(w.notes)
		w.mirrored(0)
		w.stop()
		w.notes, w.isOld["g"] = survivors, true
		w.latest = commitlog.Commit{Time: time.Now(), PrecedesElection: true}
		w.put(w.kcoord, "g", 1000)
		w.restart()
		w.pass(swept)
		w.expect("g", BypassOffsets, 0)
		w.expectError(w.Check(w.t.Context(), "g"), "run kcoord offsets import --from BROKER --group g --overwrite")
		w.commit("g", 0)
		w.expectError(w.Await(w.t.Context(), "g"), "")
		w.expect("g", "", 0)
	})
}

func TestFirstAdviceAfterRestartRewindsNothing(t *testing.T) {
	for name, c := range map[string]struct {
		atBroker []int64
		want     string
	}{
		"lower":  {[]int64{5, 20}, "groups resume-mirror"},
		"mixed":  {[]int64{15, 5}, "groups resume-mirror"},
		"higher": {[]int64{15, 20}, "offsets import"},
	} {
		run(t, name, func(w *world) {
			w.mirrored(10, 20)
			w.stop()
			w.isOld["g"], w.logErr = true, topiclog.ErrDenied
			w.put(w.copy, "g", c.atBroker...)
			w.restart()
			w.pass(swept)
			problem := w.Status("g").Problem
			_, command, _ := strings.Cut(problem, "run kcoord ")
			if !strings.HasPrefix(command, c.want) || !strings.Contains(problem, "the broker has lost data") {
				w.t.Errorf("got %q, want %s first, and the broker's loss as a cause", problem, c.want)
			}
		})
	}
}
