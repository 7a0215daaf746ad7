package cli

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

func TestManySimilarWarningsBecomeOne(t *testing.T) {
	var w GroupWarnings
	for i := range 20_000 {
		group := fmt.Sprintf("g\"%c", 'a'+i)
		w.Add(group, fmt.Sprintf("group %q got a commit %s ago", group, time.Duration(i)*time.Second))
		if i == 2 || i == 3 {
			w.Add(group, fmt.Sprintf("group %q has members", group))
		}
	}
	lines := w.lines()
	if len(lines) != 3 {
		t.Fatalf("got %d lines", len(lines))
	}
	for i, want := range []string{
		`group "g\"a" got a commit 0s ago. 19999 other groups have a similar warning: "g\"b", `, `group "g\"c" has members`, `group "g\"d" has members`,
	} {
		if !strings.HasPrefix(lines[i], want) || len(lines[i]) > 2000 {
			t.Errorf("got %s, want %s", lines[i], want)
		}
	}
}
