package membercheck

import (
	"testing"
	"time"

	"github.com/kcoord/kcoord/internal/model/entity"
)

func TestListAfterARefusal(t *testing.T) {
	by, at, partition := Client{TransactionalID: "copier"}, time.Unix(100, 500), entity.PartitionOf("orders", 0)
	later := at.Add(time.Second)
	for name, c := range map[string]struct {
		then               func(*Table)
		isGone, isAtBroker bool
		denied             int64
		topicID            byte
		isDeleted          bool
	}{
		"nothing":              {then: func(*Table) {}, denied: 1},
		"a stale member":       {then: func(t *Table) { t.NoteStale("g", by, later, 22, partition) }, denied: 1},
		"its topic's deletion": {then: func(*Table) {}, isDeleted: true},
		"a new topic":          {then: func(*Table) {}, topicID: 2},
		"a cure":               {then: func(t *Table) { t.NoteWithoutMember("g", by, later, false); t.NoteRecord("g", nil) }},
		"a give-back":          {then: func(t *Table) { t.NoteMove("g", true) }, isAtBroker: true},
		"a cure and a member":  {then: func(t *Table) { t.NoteMember("g", "copier"); t.NoteRecord("g", nil) }, isGone: true},
	} {
		var table Table
		record := Decode(nil)
		record.Refuse(at, by, Producer{}, []Offset{{TopicPartition: partition, TopicID: [16]byte{1}, Offset: 5}})
		table.NoteWithoutMember("g", by, at, false)
		table.NoteRecord("g", record)
		c.then(&table)
		var report Report
		table.AddTo(&report, func(string) ([16]byte, bool) { return [16]byte{c.topicID}, !c.isDeleted }, func(string) bool { return true })
		got := report.Groups
		if c.isGone != (len(got) == 0) || !c.isGone && (got[0].Denied != c.denied || got[0].IsAtBroker != c.isAtBroker) {
			t.Errorf("after %s: %+v", name, got)
		}
	}
}
