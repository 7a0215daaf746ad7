package metadataversion

import (
	"fmt"

	"github.com/hashicorp/go-multierror"
)

// FeatureName is the name under which Kafka lists metadata.version among its features.
const FeatureName = "metadata.version"

// Feature is a Kafka feature other than metadata.version.
type Feature uint8

// The features of Kafka 4.4.
const (
	TransactionVersion Feature = iota
	GroupVersion
	KRaftVersion
	ShareVersion
	StreamsVersion
	EligibleLeaderReplicasVersion

	features
)

// Features returns all features.
func Features() []Feature {
	all := make([]Feature, features)
	for f := range all {
		all[f] = Feature(f)
	}
	return all
}

// level describes one level of a feature. Its index in the table is its number.
type level struct {
	since    Version // the first version at which this level is the default
	requires Version // the lowest metadata.version that allows the level, or 0 if all do
}

var featureTable = [features]struct {
	name   string
	levels []level
}{
	TransactionVersion: {"transaction.version", []level{{}, {since: V4_0_IV2}, {since: V4_0_IV2}}},
	GroupVersion:       {"group.version", []level{{}, {since: V4_0_IV0}}},
	// Kafka 4.4 allows level 1 of kraft.version at any metadata.version. Kafka 3.9 and 4.0 required at least 3.9-IV0.
	KRaftVersion:   {"kraft.version", []level{{}, {since: V3_9_IV0}}},
	ShareVersion:   {"share.version", []level{{}, {since: V4_2_IV0}, {since: V4_4_IV0}}},
	StreamsVersion: {"streams.version", []level{{}, {since: V4_2_IV1}}},
	// Level 1 is the default since 4.1-IV0. It is already allowed at 4.0-IV1, where the controller's records can hold its data.
	EligibleLeaderReplicasVersion: {"eligible.leader.replicas.version", []level{{}, {since: V4_1_IV0, requires: V4_0_IV1}}},
}

// String returns Kafka's name.
func (f Feature) String() string { return featureTable[f].name }

// Highest returns the highest level. The lowest is always 0.
func (f Feature) Highest() int16 { return int16(len(featureTable[f].levels) - 1) }

// Since returns the first version at which the level is the default, or the lowest version for level 0.
func (f Feature) Since(level int16) Version {
	if level <= 0 || level > f.Highest() {
		return Lowest
	}
	return featureTable[f].levels[level].since
}

// Default returns the level that a new cluster at version v gets.
func (f Feature) Default(v Version) int16 {
	for l := f.Highest(); l > 0; l-- {
		if v >= featureTable[f].levels[l].since {
			return l
		}
	}
	return 0
}

// FeatureByName returns the feature that has this name in Kafka.
func FeatureByName(name string) (Feature, bool) {
	for f := range features {
		if featureTable[f].name == name {
			return f, true
		}
	}
	return 0, false
}

// Levels contains the finalized level of each feature. The index is the [Feature].
type Levels [features]int16

// Defaults returns the levels that a new cluster at version v gets.
func Defaults(v Version) (l Levels) {
	for f := range features {
		l[f] = f.Default(v)
	}
	return l
}

// Lowered returns the levels after a downgrade to v. Levels above the defaults of v are lowered to these defaults.
func (l Levels) Lowered(v Version) Levels {
	for f, d := range Defaults(v) {
		l[f] = min(l[f], d)
	}
	return l
}

// Check returns all errors in the levels at version v: levels that do not exist, and levels that need a higher version.
func (l Levels) Check(v Version) error {
	var all *multierror.Error
	for f, n := range l {
		f := Feature(f)
		if n < 0 || n > f.Highest() {
			all = multierror.Append(all, fmt.Errorf("%s: there is no level %d: use 0 to %d", f, n, f.Highest()))
			continue
		}
		if needs := featureTable[f].levels[n].requires; needs > v {
			all = multierror.Append(all, fmt.Errorf("%s %d needs metadata.version %d (%s) or later, not %s: raise metadata.version first", f, n, needs.Level(), needs, v))
		}
	}
	return all.ErrorOrNil()
}
