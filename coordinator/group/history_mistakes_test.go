package group

import (
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/kcoord/kcoord/internal/extras/restore"
	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/test/helpers/slow"
)

// TestMistakesAreFacts checks the source of the findings about accidents. Ordinary work is never a mistake. An accident that
// kcoord can prove is exactly one mistake, whose undo returns to the offsets before it and ends it.
func TestMistakesAreFacts(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) { checkMistakes(t.Fatalf, rapid.Uint64().Draw(t, "seed")) })
	for seed := range slow.Pick[uint64](100, 3000) {
		checkMistakes(t.Fatalf, seed)
	}
	checkMistakes(t.Fatalf, 2284) // a tool joins, and resets a busy and a quiet partition in two commits
}

func checkMistakes(fail func(string, ...any), seed uint64) {
	s := beginStory(fail, seed, false)
	s.run(2+s.IntN(10), func(int) {
		s.wantNoAccident()
		if s.IntN(4) == 0 {
			s.ends[0] += 30 * s.pace // a burst
		}
	})
	s.pause()
	s.wantNoAccident()

	s.haveAccident()
	found := s.mistakes()
	if len(found) > 1 || len(found) == 0 && s.isProvable() {
		s.fail("the accident has led to %d mistakes", len(found))
	}
	if len(found) == 0 || !s.isProvable() {
		return
	}
	undo := SetOffsets{Group: "g", By: history.Actor{User: "alice"}, Detail: history.Undone.Phrase()}
	plan := restore.UndoAt(s.events(), found[0].Reverses.At, s.current())
	for p, target := range plan.Targets {
		undo.Changes = append(undo.Changes, OffsetChange{Topic: "t", Partition: p.Number, Expected: s.stored(p.Number), New: target.Offset})
	}
	s.h.Advance(time.Minute)
	s.ask(undo)
	for p, offset := range s.before {
		if s.stored(p) != offset {
			s.fail("after the undo, partition %d is at %d, not %d", p, s.stored(p), offset)
		}
	}
	if left := s.mistakes(); len(left) > 0 {
		s.fail("the undo has left %+v", left[0].Reverses)
	}
}

func (s *story) hasMembers() bool { return s.style == "members" || s.style == "transactions" }

func (s *story) isProvable() bool {
	wentBack := slices.ContainsFunc(s.events(), func(e history.Event) bool { return e.GoesBack() })
	switch s.accident {
	case "joining tool":
		return wentBack
	case "admin tool", "unknown tool":
		return wentBack || s.hasMembers()
	case "auto.offset.reset":
		return s.naming != "admin"
	}
	return true
}

func (s *story) mistakes() []restore.Mistake {
	return restore.Mistakes(s.events(), time.Time{}, s.current())
}

func (s *story) wantNoAccident() {
	if found := s.mistakes(); len(found) > 0 {
		s.fail("ordinary work is a mistake: %+v", found[0].Reverses)
	}
	for _, e := range s.events() {
		if e.Standing == history.Suspicion && (s.hasMembers() || !strings.Contains(e.Detail, "may have")) {
			s.fail("the history shows ordinary work as %+v", e)
		}
	}
}

func TestMistakeCases(t *testing.T) {
	for steps, want := range map[string]int{
		"member app 10 20 30; start 200; member app 900 910":                           1,
		"member app 10 20 30; start 200; member app 900 910; assign adminclient-1 200": 0,
		"member app 100 110 120 110":                                                   0,
		"member app 100 110 120 110; wait 1":                                           1,
		"member app 100 110 120 110 120; wait 1":                                       0,
		"member app 100 110 120 130 120 110 140":                                       0,
		"member app 100 110 120 900 120 900; wait 1":                                   0,
		"member app 100 110 120 10 60 130; wait 1":                                     1,
		"member app 100 110 120; assign script 110":                                    1,
		"member app 100 110 120; reset 110; member app 130 140":                        1,

		"member app 100 200 300 restart 0":                         1,
		"member app 100 200 300 restart; script app 301":           1,
		"member app 100 200 300 restart 200 400; wait 1":           0,
		"assign app 100 200 300 restart; script adminclient-1 301": 1,
		"start 500; member app 100 200 300 restart 5000 5100":      1,

		"member app 5005 5009 restart; start 5015; member app 5009 5021":                                  1,
		"assign app 1150/2 sample 2262/4 sample 3668/9 restart _/1 restart 4472/5 5432/7 6014/12; wait 1": 1,
	} {
		s := newStory(t.Fatalf, 0)
		s.ends, s.starts = make([]int64, 1), make([]int64, 1)
		for step := range strings.SplitSeq(steps, "; ") {
			s.play(strings.Fields(step))
		}
		if got := len(s.mistakes()); got != want {
			t.Errorf("%s: %d mistakes", steps, got)
		}
	}
}
