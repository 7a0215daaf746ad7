package watcher

import (
	"cmp"
	"encoding/binary"
	"errors"
	"slices"
	"time"

	"github.com/kcoord/kcoord/groupmeta"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/recordbatch"
)

// decoder applies the broker's records to groups. It divides the records into steps. A step contains the records that one request
// has written, as far as the log lets the decoder tell.
type decoder struct {
	// begin returns a new step, which collects one request's changes to the record's group. It returns the zero step to skip the
	// record.
	begin func(id []byte, r *recordbatch.Record) step
	// prepare is called before the offsets of one request (a step) are applied to their group. The field may be nil.
	prepare func(*step)
	// finish is called after the records of one request (a step) have been applied to their group.
	finish func(*step)

	step    step
	id      []byte // the id of the group whose records are being collected in d.step
	entries []entry
	names   map[string]string // interned topic names, which all groups share
	topic   string            // the topic name that was interned last
	// unreadable counts the records that could not be decoded. problem and problemAt describe the latest of them.
	unreadable int64
	problem    error
	problemAt  time.Time
}

// batch applies a batch of a partition.
func (d *decoder) batch(p *partition, b *recordbatch.Scanned) {
	for i := range b.Records {
		r := &b.Records[i]
		txn, err := b.Txn(r)
		if err == nil && txn.Kind.Control() {
			d.marker(p, txn, r)
		} else if err == nil {
			err = d.record(p, txn, r)
		}
		if err != nil && !errors.Is(err, groupmeta.ErrUnknownType) {
			d.unreadable, d.problem, d.problemAt = d.unreadable+1, err, time.UnixMilli(r.Timestamp)
		}
	}
	d.end()
}

// end applies the records that d.step has collected to their group, and resets d.step.
func (d *decoder) end() {
	if d.step.g != nil {
		d.step.entries = d.entries
		if d.prepare != nil {
			d.prepare(&d.step)
		}
		d.step.apply()
		d.finish(&d.step)
	}
	d.step, d.id, d.entries = step{}, nil, d.entries[:0]
}

func (d *decoder) record(p *partition, txn storage.Txn, r *recordbatch.Record) error {
	id, t, err := groupmeta.GroupOfKey(r.Key)
	if err != nil {
		return err
	}
	isOffset := t == groupmeta.TypeOffsetCommit || t == groupmeta.TypeLegacyOffsetCommit
	isCommit := isOffset && r.Value != nil
	isOtherGroup := d.id == nil || string(id) != string(d.id)
	isOtherKindOfStep := d.step.g != nil && isCommit != (len(d.entries) > 0)
	if isOtherGroup || isOtherKindOfStep {
		d.end()
		d.step, d.id = d.begin(id, r), id
	}
	switch {
	case d.step.g == nil:
		if r.Value == nil { // make the next record call begin again, because that record may create the group
			d.id = nil
		}
		return nil
	case !isOffset:
		return d.step.memberRecord(t, r)
	}
	e, err := d.offset(t, r, r.Key[4+len(id):])
	switch {
	case err != nil:
		return err
	case !isCommit:
		d.step.g.removePending(e.topic, e.partition)
		d.step.remove(e.topic, e.partition)
		return nil
	case len(d.entries) > 0 && e.committed != d.entries[0].committed: // another commit time means another request in the same batch
		d.end()
		d.step, d.id = d.begin(id, r), id
	}
	d.entries = append(d.entries, e)
	if txn.Kind == storage.Pending && d.step.g != nil {
		d.step.producer, d.step.isPending = txn.Producer, true
		p.addPending(txn.Producer, d.step.g)
	}
	return nil
}

var errOffsetKey = errors.New("the key of a committed offset has a wrong length")

// offset decodes a committed offset. The argument key begins after the group. Most records need no allocation.
func (d *decoder) offset(t groupmeta.Type, r *recordbatch.Record, key []byte) (e entry, err error) {
	if len(key) < 6 || int(binary.BigEndian.Uint16(key))+6 != len(key) {
		return e, errOffsetKey
	}
	e.topic, e.partition, e.at = d.intern(key[2:len(key)-4]), int32(binary.BigEndian.Uint32(key[len(key)-4:])), r.Offset
	switch {
	case r.Value == nil:
	case t == groupmeta.TypeLegacyOffsetCommit:
		var v groupmeta.LegacyOffsetCommitValue
		_, err = v.Decode(r.Value)
		e.offset.offset, e.leaderEpoch, e.metadata, e.committed = v.Offset, -1, v.Metadata, millis(v.CommitTimestamp)
	default:
		var v groupmeta.OffsetCommitValue
		_, err = v.Decode(r.Value)
		e.offset.offset, e.leaderEpoch, e.metadata, e.committed, e.topicID = v.Offset, v.LeaderEpoch, v.Metadata, millis(v.CommitTimestamp), v.TopicID
	}
	if n := len(d.entries); n > 0 && d.entries[n-1].metadata == e.metadata {
		e.metadata = d.entries[n-1].metadata // share one string between equal values, to save memory
	}
	return e, err
}

func (d *decoder) intern(topic []byte) string {
	const mostNames = 1 << 16
	if string(topic) == d.topic {
		return d.topic
	}
	name, isKnown := d.names[string(topic)]
	if !isKnown {
		if d.names == nil || len(d.names) == mostNames {
			d.names = map[string]string{}
		}
		name = string(topic)
		d.names[name] = name
	}
	d.topic = name
	return name
}

// marker ends a transaction in all groups of the partition.
func (d *decoder) marker(p *partition, txn storage.Txn, r *recordbatch.Record) {
	d.end()
	groups := p.pending[txn.Producer]
	delete(p.pending, txn.Producer)
	for _, g := range groups {
		i := slices.IndexFunc(g.pending, func(o pendingOffsets) bool { return o.producer == txn.Producer })
		if i < 0 {
			continue
		}
		if r.Offset < g.through.Offset { // the group's state already includes this marker, so its pending offsets belong to a later transaction
			p.addPending(txn.Producer, g)
			continue
		}
		offsets := g.pending[i]
		g.pending, g.isDirty = slices.Delete(g.pending, i, i+1), true
		if txn.Kind == storage.Abort {
			continue
		}
		d.entries = append(d.entries, slices.DeleteFunc(offsets.entries, func(e entry) bool {
			_, o := g.find(e.topic, e.partition)
			return o != nil && o.at > e.at // as in Kafka, the offset whose record is later in the log wins
		})...)
		d.step = d.begin([]byte(g.id), r)
		d.step.producer, d.step.isOfTxn, d.step.note = txn.Producer, true, offsets.note
		d.end()
	}
}

// kindOfRecord maps each type of record that describes members to the kind of its group.
var kindOfRecord = map[groupmeta.Type]kind{
	groupmeta.TypeGroupMetadata:                        classicKind,
	groupmeta.TypeConsumerGroupMetadata:                consumerKind,
	groupmeta.TypeConsumerGroupMemberMetadata:          consumerKind,
	groupmeta.TypeConsumerGroupCurrentMemberAssignment: consumerKind,
	groupmeta.TypeStreamsGroupMetadata:                 streamsKind,
	groupmeta.TypeStreamsGroupMemberMetadata:           streamsKind,
	groupmeta.TypeStreamsGroupCurrentMemberAssignment:  streamsKind,
}

// memberRecord applies a record that is not an offset commit.
func (s *step) memberRecord(t groupmeta.Type, r *recordbatch.Record) error {
	k := kindOfRecord[t]
	deletesFormerKind := r.Value == nil && s.g.kind != k // compaction can leave tombstones of the group's former type
	if k == noKind || deletesFormerKind {
		return nil
	}
	key, err := groupmeta.DecodeKey(r.Key)
	if err != nil {
		return err
	}
	value, _, err := groupmeta.DecodeValue(t, r.Value)
	if err != nil {
		return err
	}
	var id string
	switch key := key.(type) {
	case *groupmeta.ConsumerGroupMemberMetadataKey:
		id = key.MemberID
	case *groupmeta.StreamsGroupMemberMetadataKey:
		id = key.MemberID
	case *groupmeta.ConsumerGroupCurrentMemberAssignmentKey:
		id = key.MemberID
	case *groupmeta.StreamsGroupCurrentMemberAssignmentKey:
		id = key.MemberID
	default:
		if value == nil {
			k = noKind
		}
	}
	s.setKind(s.g, k)
	s.memberValue(id, value)
	return nil
}

// memberValue applies the value of a record. The id is that of a member, if the key has one.
func (s *step) memberValue(id string, value groupmeta.Value) {
	g := s.g
	switch v := value.(type) {
	case nil: // any tombstone removes the member, because the broker deletes all records of a member together
		s.turnover.remove(g, id)
	case *groupmeta.GroupMetadataValue:
		members := make([]*member, len(v.Members))
		for i, m := range v.Members {
			members[i] = newMember(m.MemberID, m.ClientID, m.ClientHost)
			members[i].setReads(cluster.ClassicReader(v.ProtocolType, m.Subscription, m.Assignment))
		}
		g.generation, g.protocolType = v.Generation, v.ProtocolType
		s.setMembers(g, members)
	case *groupmeta.ConsumerGroupMetadataValue:
		g.generation = v.Epoch
	case *groupmeta.StreamsGroupMetadataValue:
		g.generation = v.Epoch
	case *groupmeta.ConsumerGroupMemberMetadataValue:
		m, next := s.member(g, id), newMember(id, v.ClientID, v.ClientHost)
		next.setReads(entity.Member{Topics: v.SubscribedTopicNames, Pattern: *cmp.Or(v.SubscribedTopicRegex.Ptr(), new(""))})
		next.assigned = m.assigned
		*m = *next
	case *groupmeta.StreamsGroupMemberMetadataValue: // the coordinator's description supplies the member's topics and partitions
		m, next := s.member(g, id), newMember(id, v.ClientID, v.ClientHost)
		next.topics, next.assigned = m.topics, m.assigned
		*m = *next
	case *groupmeta.ConsumerGroupCurrentMemberAssignmentValue:
		m := s.member(g, id)
		m.assigned = nil
		for _, t := range slices.Concat(v.AssignedPartitions, v.PartitionsPendingRevocation) {
			m.assigned = append(m.assigned, assignment{topicID: t.TopicID, partitions: t.Partitions})
		}
	}
}
