package history

// IsSame reports whether two positions have the same offset, leader epoch and metadata, and may be in the same topic.
// It ignores the time of the commit.
func (p Position) IsSame(other Position) bool {
	if p.Offset == None && other.Offset == None {
		return p.Metadata == other.Metadata
	}
	isSameTopic := p.TopicID == other.TopicID || p.TopicID == [16]byte{} || other.TopicID == [16]byte{}
	return isSameTopic && p.Offset == other.Offset && p.LeaderEpoch == other.LeaderEpoch && p.Metadata == other.Metadata
}
