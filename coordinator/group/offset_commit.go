package group

import (
	"math"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/group/internal/kind"
	"github.com/kcoord/kcoord/coordinator/group/state"
)

// commit writes offsets. It checks the member once, for all partitions.
func (m *Machine) commit(e *entry, r Commit, out *output) *kmsg.OffsetCommitResponse {
	resp := commitReply(r, none)
	if len(r.Topics) == 0 {
		return resp // a request without offsets is not checked, as in Kafka
	}
	by := kind.Committer{MemberID: r.MemberID, Instance: r.InstanceID, Epoch: r.Generation, PredatesEpoch: r.Version < 9}
	if code, unlessOwner := m.mayCommit(e, by); code != none && (!unlessOwner || !m.ownsAll(e, by, r)) {
		for i := range resp.Topics {
			for j := range resp.Topics[i].Partitions {
				resp.Topics[i].Partitions[j].ErrorCode = code
			}
		}
		return resp
	}
	if e.members != nil {
		e.members.Committed(r.MemberID)
	}
	switch code := e.mayCommitPlain(r); {
	case code == rebalanceInProgress && m.repeatsOffsets(e, r):
		return resp
	case code != none:
		return commitReply(r, code)
	}
	oldest, expires := m.now, expiry(m.now, r.RetentionTimeMillis)
	n := 0
	for i := range r.Topics {
		n += len(r.Topics[i].Partitions)
	}
	out.Grow(min(n, m.cfg.maxOffsets()))
	n = len(out.Records)
	for i := range r.Topics {
		t := &r.Topics[i]
		for j := range t.Partitions {
			p := &t.Partitions[j]
			if len(out.Records) == m.cfg.maxOffsets() {
				return resp // the batch is too large, so the shard refuses the request
			}
			metadata, ok := m.cfg.metadataOf(t.Topic, p.Metadata)
			if !ok {
				resp.Topics[i].Partitions[j].ErrorCode = offsetMetadataTooLarge
				continue
			}
			rec := out.Next()
			rec.Kind, rec.Group, rec.Topic, rec.Partition = state.KindOffset, e.id, t.Topic, p.Partition
			o := &rec.Offset
			o.Offset, o.LeaderEpoch, o.Metadata = p.Offset, p.LeaderEpoch, strings.Clone(metadata)
			o.Committed, o.Expires, o.TopicID = m.now, expires, t.TopicID
			if p.Timestamp > 0 && p.Timestamp < m.now.UnixMilli() { // only version 1 of OffsetCommit has this time
				if o.Committed = time.UnixMilli(p.Timestamp).UTC(); o.Committed.Before(oldest) {
					oldest = o.Committed
				}
			}
			if !expires.IsZero() { // a record with an expiry time cannot store a leader epoch or a topic id
				o.LeaderEpoch, o.TopicID = -1, [16]byte{}
			}
		}
	}
	if n = len(out.Records) - n; n > 0 {
		m.counts.OffsetCommits += int64(n)
		m.create(e)
		m.checkCommitted(e, oldest, expires)
		m.noteAccepted(e, out.Records[len(out.Records)-n:])
	}
	return resp
}

// mayCommit checks the sender of a commit, like members.MayCommit. Its checks have the same order as Kafka's.
func (m *Machine) mayCommit(e *entry, by kind.Committer) (code int16, unlessOwner bool) {
	switch {
	case !e.isSupported():
		return none, false // the members of an unsupported group are not known, so accept the commit as a non-member's
	case state.TooLong(e.id):
		return invalidGroupID, false
	case e.members == nil && by.Epoch >= 0:
		return groupIDNotFound, false
	case e.members == nil:
		return none, false // the commit creates a group that only has offsets
	}
	return e.members.MayCommit(by)
}

// ownsAll reports whether the sender owns all partitions whose offsets a commit would write.
func (m *Machine) ownsAll(e *entry, by kind.Committer, r Commit) bool {
	for _, t := range r.Topics {
		for _, p := range t.Partitions {
			if _, ok := m.cfg.metadataOf(t.Topic, p.Metadata); ok && !e.members.Owns(by, t.Topic, t.TopicID, p.Partition) {
				return false
			}
		}
	}
	return true
}

// commitReply returns a response with the same code for all partitions.
func commitReply(r Commit, code int16) *kmsg.OffsetCommitResponse {
	both := new(struct { // one allocation for the usual commit
		resp   kmsg.OffsetCommitResponse
		topics [1]kmsg.OffsetCommitResponseTopic
	})
	resp := &both.resp
	n := 0
	for i := range r.Topics {
		n += len(r.Topics[i].Partitions)
	}
	all := make([]kmsg.OffsetCommitResponseTopicPartition, 0, n)
	resp.Topics = slices.Grow(both.topics[:0], len(r.Topics))[:len(r.Topics)]
	for i := range r.Topics {
		t := &r.Topics[i]
		from := len(all)
		for j := range t.Partitions {
			all = append(all, kmsg.OffsetCommitResponseTopicPartition{Partition: t.Partitions[j].Partition, ErrorCode: code})
		}
		resp.Topics[i] = kmsg.OffsetCommitResponseTopic{Topic: t.Topic, TopicID: t.TopicID, Partitions: all[from:len(all):len(all)]}
	}
	return resp
}

// metadataOf returns the metadata of an offset. ok is false if the metadata exceeds offset.metadata.max.bytes, or if the metadata
// or the topic's name is too long for a record.
func (c *Config) metadataOf(topic string, metadata *string) (s string, ok bool) {
	if metadata != nil {
		s = *metadata
	}
	return s, !c.metadataTooLarge(s) && !state.TooLong(s) && !state.TooLong(topic)
}

// metadataTooLarge reports whether metadata exceeds offset.metadata.max.bytes. It counts UTF-16 units, like Java.
func (c *Config) metadataTooLarge(s string) bool {
	if len(s) <= c.MetadataMaxChars { // a string never has more UTF-16 units than bytes
		return false
	}
	units := utf8.RuneCountInString(s)
	for _, r := range s {
		if r >= 0x10000 {
			units++
		}
	}
	return units > c.MetadataMaxChars
}

// expiry returns when an offset expires. The argument retention is the retention time in milliseconds that the client
// requested. Only versions 2 to 4 of OffsetCommit have it. If it is -1, the client requested none, and the result is
// the zero time.
func expiry(now time.Time, retention int64) time.Time {
	if retention == -1 {
		return time.Time{}
	}
	at := now.UnixMilli()
	if retention > math.MaxInt64-at {
		retention = math.MaxInt64 - at
	}
	return time.UnixMilli(max(at+retention, 0)).UTC()
}
