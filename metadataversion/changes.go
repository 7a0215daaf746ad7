package metadataversion

import (
	"fmt"
	"strings"
)

// Record stands for one record type, or for all record types of one kind of group, such as consumer groups. The record types of
// one kind of group always change in the same versions.
type Record uint8

// The record types of both logs.
const (
	OffsetCommit Record = iota
	GroupMetadata
	TransactionLog
	ConsumerGroups
	ShareGroups
	StreamsGroups

	records
)

// String returns Kafka's name for the record type.
func (r Record) String() string {
	return [...]string{"OffsetCommitValue", "GroupMetadataValue", "TransactionLogValue", "ConsumerGroup*", "ShareGroup*", "StreamsGroup*"}[r]
}

// Kind is the kind of a change.
type Kind uint8

// Kinds of change.
const (
	NewRecord   Kind = iota // new record types
	NewVersion              // an untagged field was added or removed, or the value became flexible
	TaggedField             // a new tagged field; readers that do not know it skip it
	Reads                   // readers accept a new version of the value, but nothing writes that version yet
)

// Change describes how a version changes a record.
type Change struct {
	Record  Record
	Kind    Kind
	Version int16  // version of the value after the change
	Fields  Fields // fields that the change adds
	Feature Feature
	Level   int16 // level of Feature that enables the change, or 0 if the change needs no feature
	Needed  bool  // without the new fields or types, results can be wrong
	Why     string
}

// String describes the change in a few words.
func (c Change) String() string {
	var what string
	switch c.Kind {
	case NewRecord:
		what = "new"
		if c.Record <= TransactionLog {
			what = fmt.Sprintf("new, v%d", c.Version)
		}
	case NewVersion:
		what = fmt.Sprintf("v%d", c.Version)
	case TaggedField:
		what = "tagged"
	case Reads:
		what = fmt.Sprintf("v%d read", c.Version)
	}
	if c.Fields != 0 {
		what += " " + strings.Join(c.Fields.Names(), ", ")
	}
	return c.Record.String() + " " + what
}

// incompatibility explains why earlier versions cannot handle the change. It returns "" if they can.
func (c Change) incompatibility(before *state) string {
	switch {
	case c.Kind == Reads:
		return ""
	case c.Kind == NewVersion && c.Version > before.reads[c.Record]:
		return fmt.Sprintf("earlier versions fail on %s v%d", c.Record, c.Version)
	case c.Kind == NewRecord && !before.tolerates:
		return fmt.Sprintf("earlier versions fail on %s records", c.Record)
	case c.Kind == NewRecord && c.Needed:
		return fmt.Sprintf("earlier versions skip %s records and lose their groups", c.Record)
	case c.Needed:
		return fmt.Sprintf("earlier versions ignore %s, which transactions need", strings.Join(c.Fields.Names(), ", "))
	}
	return ""
}

// state is the sum of all changes up to a version.
type state struct {
	writes    [records]int16 // the value version that each record is written in with default features, or None if it is not written
	reads     [records]int16
	fields    Fields   // fields that readers know
	tolerates bool     // readers follow KIP-915
	why       []string // reasons why the version is not backward compatible
}

var states = computeStates()

func computeStates() (all [Latest + 1]state) {
	now := state{}
	for r := range records {
		now.writes[r], now.reads[r] = None, None
	}
	for v := range All() {
		before := now
		now.why = nil
		for _, c := range versions[v].changes {
			if why := c.incompatibility(&before); why != "" {
				now.why = append(now.why, why)
			}
			now.reads[c.Record] = max(now.reads[c.Record], c.Version)
			now.fields |= c.Fields
			if c.Kind == Reads {
				now.tolerates = true
			} else {
				now.writes[c.Record] = c.Version
			}
		}
		all[v] = now
	}
	return all
}

// Changes returns the version's changes to the coordinators' records.
func (v Version) Changes() []Change {
	if !v.Known() {
		return nil
	}
	return versions[v].changes
}

// IsBackwardCompatible reports whether the previous version can read the coordinators' records that this version writes. KIP-915
// defines such a flag. Here the flag covers only the coordinators' records, and is derived from the changes in table.go.
//
// Two kinds of change are compatible: a tagged field that may be ignored, and a value version that the previous version can
// already read. All other changes are incompatible: untagged fields, tagged fields that are needed for correct results, and new
// record types.
func (v Version) IsBackwardCompatible() bool { return v.Known() && len(states[v].why) == 0 }

// WhyNotCompatible returns the reasons why the version is not backward compatible.
func (v Version) WhyNotCompatible() []string {
	if !v.Known() {
		return nil
	}
	return states[v].why
}
