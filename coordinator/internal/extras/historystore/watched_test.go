package historystore

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	"github.com/kcoord/kcoord/coordinator/internal/namefilter"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/storage"
)

// countedLog has its records in the order in which they were written.
type countedLog struct {
	records []history.Record
	reads   int
}

func (l *countedLog) LoadOrphans(prefixes [][]byte, visit func(storage.Offset, storage.Record) error) error {
	return l.ScanOrphans(prefixes[0], nil, visit)
}

func (l *countedLog) ScanOrphans(prefix, _ []byte, visit func(storage.Offset, storage.Record) error) error {
	l.reads++
	for _, r := range l.records {
		if bytes.HasPrefix(r.Key, prefix) {
			visit(0, storage.Record{Key: r.Key, Value: r.Value})
		}
	}
	return nil
}

func (l *countedLog) open() *Keeper {
	return &Keeper{stores: []*store{{
		send: func(p history.Put, reply func(error)) {
			l.records = append(l.records, p.Records...)
			reply(nil)
		},
		orphans: func() (storage.OrphanReader, error) { return l, nil },
	}}}
}

func TestNewGroupsReadNoHistory(t *testing.T) {
	var log countedLog
	var journal history.Journal
	k := log.open()
	end := func(id, detail string) {
		e := history.Event{At: time.UnixMilli(1), Kind: history.GroupDeleted, Source: history.BrokerLog, Detail: detail}
		r, _ := journal.Add(entity.Name{Kind: entity.Group, ID: id}, e)
		if err := k.stores[0].put(t.Context(), []history.Record{r}); err != nil {
			t.Fatal(err)
		}
	}
	expect := func(id string, want bool) {
		t.Helper()
		if got, err := k.HasVanished(0, id); got != want || err != nil {
			t.Errorf("%s has vanished: %t, want %t; error %v", id, got, want, err)
		}
	}
	end("before the start", history.NotInLog.Phrase())
	end("deleted later", history.NotInLog.Phrase())
	end("deleted later", "")
	k = log.open()
	expect("before the start", true)
	const groups = 2000
	for i := range groups {
		expect(fmt.Sprint("new-", i), false)
	}
	if log.reads > namefilter.ScanAfter {
		t.Errorf("%d new groups have caused %d reads", groups, log.reads)
	}
	end("after the scan", history.NotInLog.Phrase())
	expect("before the start", true)
	expect("after the scan", true)
	expect("deleted later", false)
}
