package history

// IsSame reports whether two positions have the same offset, leader epoch and metadata. Their topic ids must also be equal,
// unless one of them is unknown. If both offsets are None, only the metadata counts. IsSame ignores the time of the commit.
func (p Position) IsSame(other Position) bool {
	if p.Offset == None && other.Offset == None {
		return p.Metadata == other.Metadata
	}
	isSameTopic := p.TopicID == other.TopicID || p.TopicID == [16]byte{} || other.TopicID == [16]byte{}
	return isSameTopic && p.Offset == other.Offset && p.LeaderEpoch == other.LeaderEpoch && p.Metadata == other.Metadata
}

// KeepsOffset reports whether a change leaves the offset as it is. It may still change other fields, such as the metadata.
func KeepsOffset(c Change) bool { return c.Before.Offset == c.After.Offset }

// Edit says what a commit does to the leader epoch and the metadata of a position.
type Edit uint8

const (
	NoEdit Edit = iota
	Replaces
	ErasesMetadata
)

// EditOf compares the leader epochs and the metadata before and after a commit.
func EditOf(epochBefore, epochAfter int32, metadataBefore, metadataAfter string) Edit {
	switch {
	case metadataBefore != "" && metadataAfter == "":
		return ErasesMetadata
	case epochBefore != epochAfter || metadataBefore != metadataAfter:
		return Replaces
	}
	return NoEdit
}
