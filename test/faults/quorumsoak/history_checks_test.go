package quorumsoak

import (
	"testing"
	"time"

	"github.com/anishathalye/porcupine"
)

func TestHistoryChecks(t *testing.T) {
	op := func(k kind, offset, call, response int64) operation {
		return operation{kind: k, offset: offset, call: time.Unix(call, 0), response: time.Unix(response, 0)}
	}
	for _, tc := range []struct {
		name                  string
		history               []operation // after an acknowledged commit of offset 1
		ordered, linearizable bool
	}{
		{"reads during a commit", []operation{op(acknowledgedCommit, 2, 2, 9), op(read, 1, 3, 4), op(read, 2, 5, 6)}, true, true},
		{"failed commit without effect", []operation{op(failedCommit, 2, 2, 3), op(read, 1, 4, 5)}, true, true},
		{"failed commit with effect", []operation{op(failedCommit, 2, 2, 3), op(read, 1, 4, 5), op(read, 2, 6, 7)}, true, true},
		{"lost commit", []operation{op(read, noOffset, 2, 3)}, false, false},
		{"read of an uncommitted offset", []operation{op(failedCommit, 2, 2, 9), op(read, 2, 3, 4), op(read, 1, 5, 6)}, false, false},
		{"invented offset", []operation{op(read, 7, 2, 3)}, true, false},
		{"abandoned commit overwrites", []operation{op(failedCommit, 2, 2, 3), op(acknowledgedCommit, 3, 4, 5), op(read, 2, 6, 7)}, false, true},
	} {
		history := append([]operation{op(acknowledgedCommit, 1, 0, 1)}, tc.history...)
		if err := checkOrder(history); (err == nil) != tc.ordered {
			t.Errorf("%s: checkOrder returned %v", tc.name, err)
		}
		if result := checkLinearizable(history); (result == porcupine.Ok) != tc.linearizable {
			t.Errorf("%s: checkLinearizable returned %v", tc.name, result)
		}
	}
}
