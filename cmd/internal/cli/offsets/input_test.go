package offsets

import (
	"fmt"
	"strings"
	"testing"
)

func TestLimitsOfPlans(t *testing.T) {
	for _, tc := range [][2]string{
		{"%TAG !e! long\n---\ngroup: !e!a b", "%TAG directive"},
		{"group: a %TAG b\nnext: c", `unknown key "next"`},
		{"group: &a [*a]", "contains itself"},
		{"group: " + strings.Repeat("[", 40) + strings.Repeat("]", 40), "32 levels"},
		{"group: [" + strings.Repeat("a,", 500_000), "limit of 500000 entries"},
		{strings.Repeat(strings.Repeat("#", 1<<20)+"\n", 16), "limit of 16 MiB"},
		{`{"group":"` + strings.Repeat("a", 4<<20), "limit of 1 MiB"},
		{`{"group":[` + strings.Repeat("[],", 500_001), "limit of 500000 entries"},
	} {
		if _, err := parsePlan(strings.NewReader(tc[0])); !strings.Contains(fmt.Sprint(err), tc[1]) {
			t.Errorf("%.40q: the error is %v, not %s", tc[0], err, tc[1])
		}
	}
}

func TestLimitsOfCSV(t *testing.T) {
	for _, text := range []string{strings.Repeat(",", 16384), strings.Repeat("\r", 2_000_001)} {
		if _, err := parseCSV([]byte(text), nil); !strings.Contains(fmt.Sprint(err), "more than the limit") {
			t.Errorf("%.40q: the error is %v", text, err)
		}
	}
}
