package history

import "testing"

// A hint makes kcoord read a group's history, so the first steps of each new group must have none.
func TestHintOfALargeStep(t *testing.T) {
	for usual, want := range map[Step]Hint{0: NoHint, StepOf(5): MayBeReset, StepOf(900): NoHint} {
		e := Event{Kind: Committed, IsCommit: true, Changes: []Change{
			{After: Position{Offset: 1000}, Context: Context{Committer: NewSession, Usual: usual}},
		}}
		if got := HintOf(&e); got != want {
			t.Errorf("a usual step of %d: hint %d, want %d", usual.Records(), got, want)
		}
	}
}
