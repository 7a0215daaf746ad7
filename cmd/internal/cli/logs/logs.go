// Package logs implements kcoord log, which prints and checks the segments of Kafka brokers.
package logs

import (
	"slices"
	"strings"

	"github.com/kcoord/kcoord/cmd/internal/cli/logdir"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/storage"
)

// Command is kcoord log.
type Command struct {
	Dump   dumpCommand   `cmd:"" help:"Print the records in a broker's folders or segments, and decode those of the coordinators."`
	Verify verifyCommand `cmd:"" help:"Check the batches and records in a broker's folders or segments."`
}

// logFlags are the flags that kcoord log dump and kcoord log verify have in common.
type logFlags struct {
	Paths           []string `arg:"" name:"path" sep:"none" help:"A segment, a partition's folder, or a folder that contains such folders."`
	Group           []string `sep:"none" placeholder:"GROUP" help:"Only the records of this group. May be repeated."`
	TransactionalID []string `name:"transactional-id" sep:"none" placeholder:"ID" help:"Only the records of this transactional id. May be repeated."`
	SkipCorrupt     bool     `help:"Skip damaged data, and continue with the next valid batch."`
	Output          string   `short:"o" enum:"text,json" default:"text" help:"Output format: text or json."`
}

// find returns the logs that can have selected records, and their size.
func (f *logFlags) find() (logs []logdir.Log, size int64, err error) {
	var topics []string
	if len(f.Group) > 0 {
		topics = append(topics, logdir.OffsetsTopic)
	}
	if len(f.TransactionalID) > 0 {
		topics = append(topics, logdir.TransactionsTopic)
	}
	logs, err = logdir.Find(f.Paths, topics...)
	switch paths := strings.Join(f.Paths, ", "); {
	case err != nil:
		return nil, 0, err
	case len(logs) == 0 && topics != nil:
		return nil, 0, usererror.Errorf("%s: found no segment of %s: name a folder in the broker's log.dirs", paths, strings.Join(topics, " or "))
	case len(logs) == 0:
		return nil, 0, usererror.Errorf("%s: found no segment: name a folder in the broker's log.dirs", paths)
	}
	for _, l := range logs {
		size += l.Size()
	}
	return logs, size, nil
}

// filter selects the records of one log.
type filter struct {
	groups, ids []string
	producers   map[int64]bool // the producers whose open transaction has offsets of a selected group
}

func (f *logFlags) newFilter() *filter {
	return &filter{groups: f.Group, ids: f.TransactionalID, producers: map[int64]bool{}}
}

func (f *filter) selectsAll() bool { return len(f.groups) == 0 && len(f.ids) == 0 }

// selects reports whether to show a record. A marker belongs to the groups whose offsets it commits or aborts.
func (f *filter) selects(b *logdir.Batch, d *decoder) bool {
	switch {
	case f.selectsAll():
		return true
	case d.txn.Kind.Control():
		isOpen := f.producers[b.ProducerID]
		delete(f.producers, b.ProducerID)
		return isOpen
	case d.txnKey != nil:
		return slices.Contains(f.ids, d.txnKey.TransactionalID)
	case d.groupKey == nil || !slices.Contains(f.groups, d.groupKey.GroupID()):
		return false
	case d.txn.Kind == storage.Pending:
		f.producers[b.ProducerID] = true
	}
	return true
}
