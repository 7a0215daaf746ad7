package metadataversion

import "fmt"

// unknownPatch is the patch number of a release of which only the major and minor version are known, such as 3.4.
const unknownPatch = -1

// Release is a release of Kafka. It consists of a release line (the major and minor version, such as 3.4) and a patch number.
type Release struct {
	last  Version // the last metadata.version of the release line, such as 3.4
	Patch int     // negative if unknown
}

// tolerant contains the first patch release with KIP-915 for each of the lines 3.0 to 3.4. All releases since 3.5 have
// KIP-915.
var tolerant = map[string]int{"3.0": 3, "3.1": 3, "3.2": 4, "3.3": 3, "3.4": 1}

// ReleaseOf returns the release line that introduced v, without a patch number.
func ReleaseOf(v Version) Release { return Release{v.lastOfRelease(), unknownPatch} }

// String returns, for example, 3.4.1, or 3.4 if the patch number is unknown.
func (r Release) String() string {
	if r.Patch < 0 {
		return r.last.Release()
	}
	return fmt.Sprintf("%s.%d", r.last.Release(), r.Patch)
}

// Tolerates reports whether the release has KIP-915, and so skips unknown record types and tagged fields. A release without a
// patch number, such as 3.4, counts as 3.4.0.
func (r Release) Tolerates() bool {
	if states[r.last].tolerates {
		return true
	}
	first, ok := tolerant[r.last.Release()]
	return ok && r.Patch >= first
}

// Tolerant returns the earliest release, from r on, that skips unknown record types and tagged fields (KIP-915).
func (r Release) Tolerant() Release {
	if r.Tolerates() {
		return r
	}
	for v := r.last; v <= Latest; v++ {
		if patch, ok := tolerant[v.Release()]; ok {
			return Release{v.lastOfRelease(), patch}
		}
	}
	return ReleaseOf(V3_5_IV2)
}

// Target describes a cluster before or after a downgrade: its finalized version, its feature levels, and the release of Kafka
// that reads the records.
type Target struct {
	Version Version
	Levels  Levels
	Release Release
}

// TargetOf returns the Target for v with the default feature levels. Its release is the one that introduced v, without a patch
// number.
func TargetOf(v Version) Target { return Target{v, Defaults(v), ReleaseOf(v)} }

// At returns a copy of t with the given feature levels.
func (t Target) At(l Levels) Target {
	t.Levels = l
	return t
}

// String returns the version, and the release if its patch number is known.
func (t Target) String() string {
	if t.Release.Patch < 0 {
		return t.Version.String()
	}
	return fmt.Sprintf("%s (Kafka %s)", t.Version, t.Release)
}
