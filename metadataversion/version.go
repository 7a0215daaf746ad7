package metadataversion

import (
	"iter"
	"strings"
)

// Version is a metadata.version. Versions are ordered as in Kafka; the zero value is no version.
type Version uint8

// Bounds of the known versions.
const (
	Lowest         = V0_8_0
	LowestLevel    = V3_0_IV1 // the first version with a feature level; KRaft needs such a level
	LowestOfKRaft4 = V3_3_IV3 // the lowest version that Kafka 4.x starts with
	Latest         = V4_4_IV2
)

// None stands for a feature level or record version that does not exist.
const None = -1

// All iterates over the versions in order.
func All() iter.Seq[Version] {
	return func(yield func(Version) bool) {
		for v := Lowest; v <= Latest; v++ {
			if !yield(v) {
				return
			}
		}
	}
}

// Known reports whether v is in the table.
func (v Version) Known() bool { return v >= Lowest && v <= Latest }

// String returns Kafka's name, for example 3.4-IV0.
func (v Version) String() string {
	if !v.Known() {
		return "unknown"
	}
	return versions[v].name
}

// Level returns the feature level, or [None] before 3.0-IV1.
func (v Version) Level() int16 {
	if !v.Known() {
		return None
	}
	return versions[v].level
}

// Release returns the release line that introduced v, for example 3.4.
func (v Version) Release() string {
	release, _, _ := strings.Cut(v.String(), "-")
	return release
}

// DidMetadataChange reports whether v changed the format of KRaft's own metadata. It says nothing about the records of the group
// and transaction coordinators.
func (v Version) DidMetadataChange() bool { return v.Known() && versions[v].changed }

// Previous returns the version before v, or false for the first version.
func (v Version) Previous() (Version, bool) { return v - 1, v.Known() && v > Lowest }

// FromLevel returns the version that has the given feature level. Versions below [LowestLevel] have no level.
func FromLevel(level int16) (Version, bool) {
	for v := LowestLevel; v <= Latest && level > 0; v++ {
		if versions[v].level == level {
			return v, true
		}
	}
	return 0, false
}

// lastOfRelease returns the last version of v's release: the highest one that the release's software knows.
func (v Version) lastOfRelease() Version {
	for v < Latest && (v+1).Release() == v.Release() {
		v++
	}
	return v
}

// MetadataChanged reports whether the format of KRaft's metadata differs between two versions. Kafka then refuses to
// downgrade unless the request allows an unsafe downgrade.
func MetadataChanged(a, b Version) bool {
	for v := min(a, b) + 1; v <= max(a, b); v++ {
		if v.DidMetadataChange() {
			return true
		}
	}
	return false
}
