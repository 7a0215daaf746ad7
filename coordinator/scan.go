package coordinator

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"slices"
	"sync"
	"time"

	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/group/state"
	"github.com/kcoord/kcoord/coordinator/internal/shards"
	"github.com/kcoord/kcoord/groupmeta"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/storage"
)

var scanBatches = sync.Pool{New: func() any { return &group.ScanBatch{} }}

// ScanGroups visits each group of a shard once, in any order. It loads no group and marks none as used, so it causes no eviction.
// It sees all commits that were acknowledged before the call, and may see some that are not durable yet. The offsets are valid
// only during visit, which runs without the shard's lock.
func (n *Node) ScanGroups(shard int, visit func(group.Scanned)) error {
	s := n.groups[shard]
	if err := s.Open(); err != nil {
		return err
	}
	var resident, stored []string
	if err := shards.Look(s, func(m *group.Machine) { resident, stored = m.Residents() }); err != nil {
		return err
	}
	return n.scan(shard, resident, stored, visit)
}

// ScanSomeGroups is like ScanGroups, but visits only the groups with these ids.
func (n *Node) ScanSomeGroups(shard int, ids []string, visit func(group.Scanned)) error {
	if err := n.groups[shard].Open(); err != nil {
		return err
	}
	return n.scan(shard, ids, nil, visit)
}

// scan visits the given groups of a shard. It reads the groups in resident from memory, and those in stored from disk. If a
// resident group is evicted during the scan, it is read from disk too.
func (n *Node) scan(shard int, resident, stored []string, visit func(group.Scanned)) error {
	s := n.groups[shard]
	batch := scanBatches.Get().(*group.ScanBatch)
	defer scanBatches.Put(batch)
	for len(resident) > 0 {
		if err := shards.Look(s, func(m *group.Machine) { resident = m.Scan(resident, batch) }); err != nil {
			return err
		}
		for _, g := range batch.Groups {
			visit(g)
		}
		stored = append(stored, batch.Evicted...)
	}
	if len(stored) == 0 {
		return nil
	}
	slices.Sort(stored)
	disk := storedScan{ids: stored, visit: visit}
	if err := s.ScanBodies(stored, disk.add); err != nil {
		return err
	}
	disk.advance(len(stored))
	return nil
}

// OffsetsRetention returns the setting offsets.retention.minutes.
func (n *Node) OffsetsRetention() time.Duration { return n.groupConfig.Load().Retention }

// UnusualGroups returns the groups, of kcoord or of the broker, whose history may have a recent reset or many recent rebalances.
func (n *Node) UnusualGroups(ctx context.Context) ([]string, error) {
	return n.history.Unusual(ctx, true)
}

// OftenRebalancedGroups returns the groups, of kcoord or of the broker, whose history has many recent rebalances.
func (n *Node) OftenRebalancedGroups(ctx context.Context) ([]string, error) {
	return n.history.Unusual(ctx, false)
}

// storedScan collects the offsets of groups that are read from disk, one group at a time. These groups have no members.
type storedScan struct {
	ids   []string
	visit func(group.Scanned)

	current      int // index in ids
	offsets      []entity.Offset
	at           []storage.Offset // for each element of offsets, the log offset of its record
	hasLegacy    bool
	isUnreadable bool
	topicKey     []byte // the key of the last offset without its partition
}

func (s *storedScan) add(i int, at storage.Offset, r storage.Record) {
	s.advance(i)
	// Most keys differ from the previous one only in the partition, and need no decoding.
	if n := len(s.topicKey); n > 0 && len(r.Key) == n+4 && bytes.HasPrefix(r.Key, s.topicKey) {
		var v groupmeta.OffsetCommitValue
		_, err := v.Decode(r.Value)
		s.isUnreadable = s.isUnreadable || err != nil
		s.put(at, s.offsets[len(s.offsets)-1].Topic, int32(binary.BigEndian.Uint32(r.Key[n:])), v.Offset, v.CommitTimestamp)
		return
	}
	s.topicKey = s.topicKey[:0]
	switch rec := new(state.Codec).Decode(r); rec.Kind {
	case state.KindUnreadable:
		s.isUnreadable = true
	case state.KindOffset:
		s.put(at, rec.Topic, rec.Partition, rec.Offset.Offset, rec.Offset.Committed.UnixMilli())
		s.hasLegacy = s.hasLegacy || rec.LegacyKey
		if !rec.LegacyKey {
			s.topicKey = append(s.topicKey, r.Key[:len(r.Key)-4]...)
		}
	}
}

func (s *storedScan) put(at storage.Offset, topic string, partition int32, offset, committed int64) {
	s.offsets, s.at = append(s.offsets, entity.Offset{Topic: topic, Partition: partition, Offset: offset, Committed: max(committed, 0)}), append(s.at, at)
}

// advance calls visit for each remaining group whose index in ids is below to.
func (s *storedScan) advance(to int) {
	for ; s.current < to; s.current++ {
		g := group.Scanned{ID: s.ids[s.current], Offsets: s.offsets, IsUnreadable: s.isUnreadable}
		if s.hasLegacy {
			g.Offsets = s.latest()
		}
		s.visit(g)
		s.offsets, s.at, s.topicKey, s.hasLegacy, s.isUnreadable = s.offsets[:0], s.at[:0], s.topicKey[:0], false, false
	}
}

// latest returns one offset for each partition, for a group that has offset records with keys of version 0. If a partition has
// records with both key versions, the later record counts.
func (s *storedScan) latest() (offsets []entity.Offset) {
	order := make([]int, len(s.offsets))
	for i := range order {
		order[i] = i
	}
	slices.SortFunc(order, func(i, j int) int {
		a, b := s.offsets[i], s.offsets[j]
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition), cmp.Compare(s.at[j], s.at[i]))
	})
	for _, i := range order {
		offsets = append(offsets, s.offsets[i])
	}
	return slices.CompactFunc(offsets, func(a, b entity.Offset) bool { return a.Topic == b.Topic && a.Partition == b.Partition })
}
