package livegroup

import (
	"fmt"
	"strings"
	"testing"
)

func TestJournal(t *testing.T) {
	const start = "a assigned 0, a read 0, a committed 1, a read 1, "
	for _, tc := range []struct{ events, want string }{
		{"a committed 2, a revoked 0, b assigned 0, b read 2", "0 duplicates"},
		{"a revoked 0, b assigned 0, b read 1", "1 duplicates"},
		{"a read 3", "offset 2 was skipped"},
		{"a read 0", "offset 1 was committed"},
		{"b assigned 0", `the owner is "a"`},
		{"b read 2", `the owner is "a"`},
		{"a lost 0", "a was fenced"},

		{"operator stored 2, operator stored 1, operator copied 0", "0 duplicates"},
		{"operator stored 0", "offset 1 was committed"},
		{"operator copied 3", "offset 2 was skipped"},
		{"a revoked 0, operator reset 0, a assigned 0, a read 0", "0 duplicates"},
		{"a revoked 0, operator reset 0, a assigned 0, a read 1", "offset 0 was skipped"},

		{"operator loss 0, a committed 2, b assigned 0, a read 2, a lost 0, b read 0, operator recovery 0, b read 3", "0 duplicates"},
		{"operator loss 1, b assigned 0, b read 0", "offset 1 was committed"},
		{"operator loss 0, b assigned 0, b read 3", "offset 2 was skipped"},
		{"operator loss 0, operator recovery 0, a lost 0", "a was fenced"},
		{"operator loss 0, operator recovery 0, a read 0", "offset 1 was committed"},
	} {
		if got := outcome(start + tc.events); got != tc.want {
			t.Errorf("%s: got %q, want %q", tc.events, got, tc.want)
		}
	}
}

// outcome applies events of one partition, each as MEMBER EVENT OFFSET.
func outcome(events string) string {
	j := newJournal()
	for event := range strings.SplitSeq(events, ", ") {
		words := strings.Fields(event)
		if err := j.apply(fmt.Sprintf("%s %s topic-0 %s 0\n", words[0], words[1], words[2])); err != nil {
			return err.Error()
		}
	}
	return fmt.Sprint(j.Duplicates, " duplicates")
}
