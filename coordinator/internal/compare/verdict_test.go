package compare

import (
	"testing"

	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/coordinator/txn/marker"
)

// A transaction that began after the backup is open in the topic "later". The topic "silent" may have its commit marker.
func TestSilentPartitionPreventsAnAbort(t *testing.T) {
	silent := txn.Topics{{Name: "silent", Partitions: []int32{0}}}
	for name, c := range map[string]struct {
		logged    txn.Topics
		survey    marker.Survey
		isAborted bool
	}{
		"it has answered":         {silent, marker.Survey{Answered: silent}, true},
		"it is not listed":        {silent, marker.Survey{}, false},
		"offline, and not logged": {nil, marker.Survey{Unavailable: silent}, false},
	} {
		for _, status := range []string{"Ongoing", "PrepareCommit", "PrepareAbort"} {
			var logged txn.Explanation
			logged.Status, logged.Producer, logged.Topics = status, txn.Producer{ID: 1}, c.logged
			c.survey.Producers = map[txn.ProducerID][]marker.PartitionState{1: {{Topic: "later", Epoch: 5, IsOpen: true}}}
			comparison := Comparison{surveyor: struct{ marker.Surveyor }{}}
			r := comparison.evidenceOf(logged, c.survey).afterRestore(false)
			if (len(r.Topics) > 0) != c.isAborted || (len(r.InDoubt) > 0) == c.isAborted {
				t.Errorf("%s, %s: aborted %v, in doubt %v", name, status, r.Topics, r.InDoubt)
			}
		}
	}
}
