package offsets

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/cmd/internal/cli/logdir"
	"github.com/kcoord/kcoord/coordinator/group/state"
	txnstate "github.com/kcoord/kcoord/coordinator/txn/state"
	"github.com/kcoord/kcoord/groupmeta"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/recordbatch"
	"github.com/kcoord/kcoord/txnlog"
)

// clockSkew is how many milliseconds the clocks of two brokers may differ.
const clockSkew = 100

// storedGroup is a group in the folders of a stopped cluster.
type storedGroup struct {
	offsets map[entity.TopicPartition]committedOffset
	latest  time.Time // the time of the group's latest commit
	problem error     // why the group cannot be imported, such as an offset whose latest record cannot be decoded
	hasOpen bool      // the group has offsets in an undecided transaction
}

// rescue reads the committed offsets in the folders of a stopped cluster.
type rescue struct {
	*cli.Folders
	selected    func(group string) bool
	skipCorrupt bool

	partitions []logdir.Partition
	chosen     []logdir.Replica
	census     logdir.Census
	groups     map[string]storedGroup
	// commits maps a producer id to its transaction, if the commit was decided but some markers may be unwritten. The map is nil
	// until readCommits has run.
	commits map[int64]txnlog.Value
	// unknownCommits is a message about the partitions of __transaction_state that readCommits has not found. It is empty if all
	// were found.
	unknownCommits string
	gaps           int // counts the damaged places that were skipped
}

func (r *rescue) read(ctx context.Context) (err error) {
	defer r.Clear()
	r.OnDoubt = func(text string) { r.Warn("%s", text) }
	if r.partitions, err = r.Partitions(ctx, logdir.OffsetsTopic); err != nil {
		return err
	}
	r.groups = map[string]storedGroup{}
	r.Begin("reading "+logdir.OffsetsTopic, sizeOf(r.partitions))
	for _, p := range r.partitions {
		var replay *offsetsReplay
		replica, err := r.readIntact(ctx, p, func() func(*logdir.Batch) error {
			replay = &offsetsReplay{rescue: r, partition: p[0].Partition, state: state.NewGroups(), open: map[int64]openTxn{}, unreadable: map[offsetKey]error{}}
			return replay.visit
		})
		if err == nil {
			err = replay.finish(ctx)
		}
		if err != nil {
			return err
		}
		r.chosen = append(r.chosen, replica)
	}
	return nil
}

func sizeOf(partitions []logdir.Partition) (n int64) {
	for _, p := range partitions {
		n += p[0].Size()
	}
	return n
}

// readIntact reads the most recent replica of a partition. If that replica is damaged, readIntact starts over with another
// replica that is equally recent. It never falls back to an older replica, because that would silently lose commits. Only the
// user may decide to use an older replica.
func (r *rescue) readIntact(ctx context.Context, p logdir.Partition, begin func() func(*logdir.Batch) error) (logdir.Replica, error) {
	var first error
	r.OnDamage = nil
	for _, replica := range p {
		if !replica.End.HasSameRecords(p[0].End) || ctx.Err() != nil {
			continue
		}
		err := r.Read(ctx, replica.Log, begin())
		if err == nil {
			if first != nil {
				r.Warn("%v: using %s instead", first, replica.Path)
			}
			return replica, nil
		}
		if first == nil {
			first = err
		}
	}
	switch {
	case ctx.Err() != nil:
		return p[0], context.Cause(ctx)
	case !errors.As(first, &logdir.Damage{}):
		return p[0], first
	case !r.skipCorrupt:
		return p[0], fmt.Errorf("%w: add an intact replica to --from, or add --skip-corrupt and lose the commits in this place", first)
	}
	r.OnDamage = func(d logdir.Damage) error {
		if d.Size > 0 {
			r.gaps++
		}
		r.Warn("%v: skipped, so some offsets may be outdated", d)
		return nil
	}
	return p[0], r.Read(ctx, p[0].Log, begin())
}

// offsetsReplay applies the offsets and markers of one partition, with the rules of kcoord's own groups.
type offsetsReplay struct {
	*rescue
	partition  int32
	codec      state.Codec
	state      *state.Groups
	applied    storage.Offset // counts the applied records; state gets this count as a record's offset, because damage may have changed the stored offset
	open       map[int64]openTxn
	unreadable map[offsetKey]error // the offsets whose latest record cannot be decoded
	key        []byte
	lastGroup  string
	seenGaps   int
}

type offsetKey struct {
	group     string
	partition entity.TopicPartition
}

// openTxn describes the latest batch of a transaction without a marker.
type openTxn struct {
	epoch     int16
	timestamp int64
}

// isPartOf reports whether the open batch o belongs to the given transaction, whose outcome is decided. The batch could also
// belong to a later transaction of the same producer, if a crash has lost the end of __transaction_state. In transaction version
// 2, the producer epoch tells the two transactions apart, because each commit or abort raises the epoch. In earlier versions,
// only the timestamp tells them apart.
func (o openTxn) isPartOf(decided txnlog.Value, partition int32) bool {
	if !slices.ContainsFunc(decided.TransactionPartitions, func(t txnlog.PartitionsSchema) bool {
		return t.Topic == logdir.OffsetsTopic && slices.Contains(t.PartitionIds, partition)
	}) {
		return false
	}
	if decided.ClientTransactionVersion >= 2 {
		return o.epoch < decided.ProducerEpoch
	}
	return o.epoch == decided.ProducerEpoch && o.timestamp <= decided.TransactionLastUpdateTimestampMs+clockSkew
}

func (p *offsetsReplay) visit(b *logdir.Batch) error {
	if p.seenGaps != p.gaps {
		// The reader has skipped damaged bytes, which may have held an abort marker. So abort all open transactions. Otherwise a
		// producer's next commit marker could commit the offsets of an aborted transaction.
		p.seenGaps = p.gaps
		for producer, open := range p.open {
			p.end(storage.Txn{Producer: producer, Epoch: open.epoch, Kind: storage.Abort})
		}
	}
	for r := range b.All {
		txn, err := b.Txn(r)
		group, t, keyErr := groupmeta.GroupOfKey(r.Key)
		switch {
		case err != nil: // brokers ignore control records that are no markers
		case txn.Kind.Control():
			p.end(txn)
		case keyErr == nil:
			if string(group) != p.lastGroup {
				p.lastGroup = string(group)
				p.census.Add(p.lastGroup, p.partition)
			}
			if (t == groupmeta.TypeOffsetCommit || t == groupmeta.TypeLegacyOffsetCommit) && p.selected(p.lastGroup) {
				p.applyOffset(b, r, txn)
			}
		}
	}
	return nil
}

func (p *offsetsReplay) applyOffset(b *logdir.Batch, r *recordbatch.Record, txn storage.Txn) {
	// Convert the key to the type OffsetCommit. The legacy key type identifies an offset by the same fields, and Kafka before 4.0
	// allows the same values with both types.
	p.key = append(binary.BigEndian.AppendUint16(p.key[:0], uint16(groupmeta.TypeOffsetCommit)), r.Key[2:]...)
	rec := p.codec.Decode(storage.Record{Key: p.key, Value: r.Value, Txn: txn})
	if rec.Kind != state.KindOffset {
		var k groupmeta.OffsetCommitKey
		_ = k.Decode(p.key) // the partition of a damaged key stays unknown
		p.unreadable[offsetKey{rec.Group, entity.PartitionOf(k.Topic, k.Partition)}] = fmt.Errorf(
			"%s: byte %d: an offset of group %q cannot be decoded (%w)", b.File, b.Position, rec.Group, rec.Problem)
		return
	}
	if txn.Kind == storage.Pending {
		p.open[txn.Producer] = openTxn{txn.Epoch, b.MaxTimestamp}
	} else {
		delete(p.unreadable, offsetKey{rec.Group, entity.PartitionOf(rec.Topic, rec.Partition)})
	}
	p.applied++
	p.state.Apply(p.applied, &rec)
}

func (p *offsetsReplay) end(marker storage.Txn) {
	delete(p.open, marker.Producer)
	p.applied++
	p.state.Apply(p.applied, &state.Record{Kind: state.KindMarker, Txn: marker})
}

// finish adds the partition's groups to the rescued groups. It first completes the transactions that are committed but have no
// marker yet, as the brokers would at their next start. This is necessary because a producer learns of the commit before the
// markers are written.
func (p *offsetsReplay) finish(ctx context.Context) error {
	if len(p.open) > 0 && p.commits == nil {
		if err := p.readCommits(ctx); err != nil {
			return err
		}
	}
	for producer, open := range p.open {
		if v := p.commits[producer]; v != nil && open.isPartOf(v, p.partition) {
			p.end(storage.Txn{Producer: producer, Epoch: v.ProducerEpoch, Kind: storage.Commit})
		}
	}
	p.state.All(func(g *state.Group) {
		stored := storedGroup{offsets: map[entity.TopicPartition]committedOffset{}, hasOpen: g.Pending() > 0}
		g.EachOffset(func(topic string, partition int32, o state.Offset) {
			if o.Committed.After(stored.latest) {
				stored.latest = o.Committed
			}
			if o.Offset >= 0 {
				stored.offsets[entity.PartitionOf(topic, partition)] = committedOffset{o.Offset, o.LeaderEpoch, o.Metadata}
			}
		})
		// A group can be in two partitions: adding partitions to __consumer_offsets can move the group, and its old records stay
		// behind. Keep the copy that has the latest commit.
		if other, exists := p.groups[g.ID()]; !exists || !other.latest.After(stored.latest) {
			p.groups[g.ID()] = stored
		}
	})
	for _, key := range slices.SortedFunc(maps.Keys(p.unreadable), func(a, b offsetKey) int { return a.partition.Compare(b.partition) }) {
		stored := p.groups[key.group]
		if err := p.unreadable[key]; p.skipCorrupt {
			p.Warn("%v: skipped", err)
		} else {
			stored.problem = fmt.Errorf("%w: add --skip-corrupt to import the group without it", err)
		}
		p.groups[key.group] = stored
	}
	return nil
}

// readCommits finds the transactions whose latest state is PrepareCommit.
func (r *rescue) readCommits(ctx context.Context) error {
	defer func(before cli.Progress) { *r.Progress = before }(*r.Progress)
	partitions, err := r.Partitions(ctx, logdir.TransactionsTopic)
	if err != nil {
		return err
	}
	r.Begin("reading "+logdir.TransactionsTopic, sizeOf(partitions))
	r.commits = map[int64]txnlog.Value{}
	var census logdir.Census
	for _, p := range partitions {
		var decided map[string]txnlog.Value
		if _, err := r.readIntact(ctx, p, func() func(*logdir.Batch) error {
			decided = map[string]txnlog.Value{}
			return func(b *logdir.Batch) error {
				for record := range b.All {
					if k, err := txnlog.DecodeKey(record.Key); err == nil {
						census.Add(k.TransactionalID, p[0].Partition)
					}
					v, _, err := txnlog.DecodeValue(txnlog.TypeTransactionLog, record.Value)
					delete(decided, string(record.Key))
					if err == nil && v != nil && txnstate.Status(v.TransactionStatus) == txnstate.PrepareCommit {
						decided[string(record.Key)] = v
					}
				}
				return nil
			}
		}); err != nil {
			return err
		}
		for _, v := range decided {
			r.commits[v.ProducerID] = v
		}
	}
	if len(partitions) == 0 {
		r.unknownCommits = "no folder has " + logdir.TransactionsTopic
	} else if count := census.Partitions(partitions); len(logdir.Missing(partitions, count)) > 0 {
		r.unknownCommits = cli.DescribeMissing(logdir.TransactionsTopic, logdir.Missing(partitions, count), count)
	}
	return nil
}
