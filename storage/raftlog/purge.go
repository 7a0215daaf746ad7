package raftlog

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/kcoord/kcoord/storage"
)

// Purge implements storage.Compactor. All nodes purge the shard, but Purge returns as soon as this node has done so.
//
// Nodes clean their logs at different times, so a follower may have tombstones that the leader no longer sees. The leader could
// not name those for deletion. So the raft entry lists the tombstones that stay.
func (t *Term) Purge(shard storage.ShardID, forget func(key []byte) bool) error {
	end, err := t.backend.DurableEnd(shard)
	if err != nil || end == 0 {
		return cmp.Or(t.Err(), err)
	}
	var kept []storage.Offset
	err = t.Latest(shard, func(at storage.Offset, r storage.Record) error {
		if r.Value == nil && at < end && !forget(r.Key) {
			kept = append(kept, at)
		}
		return nil
	})
	if err != nil {
		return err
	}
	slices.Sort(kept)
	data := binary.BigEndian.AppendUint16([]byte{kindPurge}, uint16(shard))
	var previous storage.Offset
	for _, at := range append(kept, end) {
		data, previous = binary.AppendUvarint(data, uint64(at-previous)), at
	}
	_, err = t.run(data)
	return err
}

// purge applies an entry of kindPurge. The body is the shard id in 2 bytes, followed by ascending offsets. Each offset is a
// varint with the distance from the previous offset. The tombstones at these offsets stay, and so do all tombstones after the
// last offset.
func (s *Store) purge(body []byte) error {
	if len(body) < 2 {
		return fmt.Errorf("%w: a purge names no shard", storage.ErrCorrupt)
	}
	shard := storage.ShardID(binary.BigEndian.Uint16(body))
	var kept []storage.Offset
	var end storage.Offset
	for body = body[2:]; len(body) > 0; {
		distance, n := binary.Uvarint(body)
		if n <= 0 {
			return fmt.Errorf("%w: the purge of shard %d has an invalid offset", storage.ErrCorrupt, shard)
		}
		end += storage.Offset(distance)
		kept, body = append(kept, end), body[n:]
	}
	deleted := 0
	err := s.backend.PurgeAt(shard, func(at storage.Offset, _ []byte) bool {
		if _, stays := slices.BinarySearch(kept, at); stays || at > end {
			return false
		}
		deleted++
		return true
	})
	if err == nil && deleted > 0 {
		s.o.Logger.Info().Str("audit", "downgrade").Int32("shard", int32(shard)).Int("tombstones", deleted).
			Msg("this node has deleted tombstones that the target version cannot read")
	}
	return err
}
