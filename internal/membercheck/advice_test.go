package membercheck

import (
	"strings"
	"testing"
)

func TestAdviceCoversPartitionsThatWereNotRefused(t *testing.T) {
	for _, r := range []Refusals{{Cause: NoMember}, {Cause: NoMember, HasNoOffset: true}, {Cause: NotRestarted}} {
		if advice := r.Advice("g"); !strings.Contains(advice, "auto.offset.reset=latest") || !strings.Contains(advice, "all partitions") {
			t.Errorf("%+v: %s", r, advice)
		}
	}
}

// A consumer's ordinary commit at its shutdown ends the refusals.
func TestAdviceAfterTheGroupHasGoneOn(t *testing.T) {
	if step := (Group{ID: "g"}).NextStep(); !strings.Contains(step, "went-past-refused") {
		t.Error(step)
	}
}
