package txnworker

import (
	"strings"
	"testing"
)

func TestCheckCopies(t *testing.T) {
	for values, ok := range map[string]bool{
		"5:0:a 5:1:b 5:2:a":       true,
		"5:0:a 5:1:a":             false,
		"5:0:a 5:2:a":             false,
		"5:0:a 5:2:a 5:1:a":       false,
		"5:0:a 5:1:a 5:2:a 5:2:b": false,
		"5:0:a 5:1:a 5:2:a 5:3:a": false,
		"5:0:a 4:1:a 5:2:a":       false,

		"5:0:a 5:1:a repeat-from:0 5:0:a 5:1:a 5:2:a": true,
		"5:0:a repeat-from:0 5:1:a 5:2:a":             true,
		"5:0:a 5:1:a repeat-from:1 5:0:a 5:1:a 5:2:a": false,
		"5:0:a repeat-from:0 5:2:a":                   false,
		"5:0:a repeat-from:0 5:1:a 5:1:a 5:2:a":       false,
	} {
		if err := checkCopies(5, strings.Fields(values), 3); (err == nil) != ok {
			t.Errorf("%s: checkCopies returned %v", values, err)
		}
	}
}
