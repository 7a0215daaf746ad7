package membercheck

import (
	"testing"
	"time"

	"github.com/kcoord/kcoord/internal/entity"
)

func TestListAfterARefusal(t *testing.T) {
	by, at, partition := Client{TransactionalID: "copier"}, time.Unix(100, 500), entity.PartitionOf("orders", 0)
	later := at.Add(time.Second)
	for name, c := range map[string]struct {
		then               func(*Table)
		isGone, isAtBroker bool
		denied             int64
	}{
		"nothing":            {then: func(*Table) {}, denied: 1},
		"a stale member":     {then: func(t *Table) { t.NoteStale("g", by, later, 22, partition) }, denied: 1},
		"an accepted commit": {then: func(t *Table) { t.NoteWithoutMember("g", by, later, false); t.NoteRecord("g", nil) }},
		"a give-back":        {then: func(t *Table) { t.NoteMove("g", true) }, isAtBroker: true},
		"a cure":             {then: func(t *Table) { t.NoteMember("g", "copier"); t.NoteRecord("g", nil) }, isGone: true},
	} {
		var table Table
		record := Decode(nil)
		record.Refuse(&Commit{At: at, Offsets: []Offset{{TopicPartition: partition, Offset: 5}}}, by)
		table.NoteWithoutMember("g", by, at, false)
		table.NoteRecord("g", record.Encode())
		c.then(&table)
		var report Report
		table.AddTo(&report, at, func(string) bool { return true })
		got := report.Groups
		if c.isGone != (len(got) == 0) || !c.isGone && (got[0].Denied != c.denied || got[0].IsAtBroker != c.isAtBroker) {
			t.Errorf("after %s: %+v", name, got)
		}
	}
}

func TestRefusalOutlastsAnAutoCommit(t *testing.T) {
	var table Table
	at := time.Unix(1000, 0)
	denied := func(now time.Time, isExempt bool) int64 {
		var report Report
		table.AddTo(&report, now, func(string) bool { return isExempt })
		return report.Groups[0].Denied
	}
	table.NoteWithoutMember("g", Client{}, at, false)
	table.NoteOutcome("g", false)
	table.NoteRecord("g", nil)
	if now, later, exempt := denied(at, false), denied(at.Add(maxDeniedAge), false), denied(at, true); now != 1 || later != 0 || exempt != 0 {
		t.Errorf("%d refusals at first, %d after a day, and %d with an exemption", now, later, exempt)
	}
	table.NoteOutcome("g", true)
	if got := denied(at, false); got != 0 {
		t.Errorf("%d refusals after an accepted transaction", got)
	}
}
