package state

import (
	"slices"
	"time"

	"github.com/kcoord/kcoord/metadataversion"
)

// Each constant is the first version of a record that has the named field.
const (
	offsetLeaderEpoch     = 3 // the constants with the prefix "offset" are versions of OffsetCommitValue
	offsetTopicID         = 4
	groupRebalanceTimeout = 1 // the constants with the prefix "group" are versions of GroupMetadataValue
	groupSince            = 2
	groupInstanceID       = 3
)

var latest = metadataversion.Writes(metadataversion.Latest, metadataversion.Defaults(metadataversion.Latest))

func (c *Codec) writes() metadataversion.RecordVersions {
	if c.Versions == (metadataversion.RecordVersions{}) {
		return latest
	}
	return c.Versions
}

// HasTopicIDs reports whether the record versions v store the topic id of an offset that has no expiry time.
func HasTopicIDs(v metadataversion.RecordVersions) bool {
	return v.OffsetCommit(false) >= offsetTopicID
}

// RemoveUnsupported implements machine.Codec. It does not change records that are kept as stored bytes.
func (c *Codec) RemoveUnsupported(r *Record) {
	switch {
	case r.Tombstone || r.Key != nil:
	case r.Kind == KindOffset:
		r.Offset.removeUnsupported(c.writes().OffsetCommit(!r.Offset.Expires.IsZero()))
	case r.Kind == KindGroup:
		r.Classic = r.Classic.supported(c.writes().Group)
	}
}

// removeUnsupported removes the fields that a version does not have. Only version 1 has an expiry time. So offsets with
// an expiry time lose their leader epoch and topic id, as in Kafka.
func (o *Offset) removeUnsupported(version int16) {
	if version < offsetTopicID {
		o.TopicID = [16]byte{}
	}
	if version < offsetLeaderEpoch {
		o.LeaderEpoch = -1
	}
}

// supported returns a generation without the fields that a version does not have. It returns c itself if nothing is
// removed.
func (c *Classic) supported(version int16) *Classic {
	losesFields := func(m Member) bool {
		return version < groupInstanceID && m.InstanceID != nil ||
			version < groupRebalanceTimeout && m.RebalanceTimeout != m.SessionTimeout
	}
	losesSince := version < groupSince && !c.Since.IsZero()
	if !losesSince && !slices.ContainsFunc(c.Members, losesFields) {
		return c
	}
	out := *c
	if losesSince {
		out.Since = time.Time{}
	}
	out.Members = slices.Clone(c.Members)
	for i := range out.Members {
		m := &out.Members[i]
		if version < groupInstanceID {
			m.InstanceID = nil
		}
		if version < groupRebalanceTimeout { // readers use the session timeout instead
			m.RebalanceTimeout = m.SessionTimeout
		}
	}
	return &out
}
