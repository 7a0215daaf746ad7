package rollback

import (
	"fmt"
	"strings"

	"github.com/kcoord/kcoord/internal/text/table"
	"github.com/kcoord/kcoord/internal/text/yamltext"
	mv "github.com/kcoord/kcoord/metadataversion"
)

// Report is the result of a survey. A field that also exists in kcoord's own DowngradePlan has the same name in both.
type Report struct {
	Verdict   Verdict     `yaml:"verdict"`
	Summary   Text        `yaml:"summary"` // the verdict as a sentence
	Affected  []Affected  `yaml:"affected"`
	Unchecked []Unchecked `yaml:"unchecked"`

	From      string `yaml:"from"` // the cluster's metadata.version; empty if it is not known
	To        string `yaml:"to"`
	Tolerates bool   `yaml:"tolerates"`

	Topics     []Topic `yaml:"topics"`
	Records    int64   `yaml:"records"` // the number of records read, not counting transaction markers
	Superseded int64   `yaml:"superseded"`

	Losses           []Loss            `yaml:"losses"`
	Ignored          []Loss            `yaml:"ignored"` // harmless: ignored fields, and losses of superseded records
	FailedPartitions []FailedPartition `yaml:"failed_partitions"`
	Damaged          []Damage          `yaml:"damaged"`

	FatalClients          int64         `yaml:"fatal_clients"`
	Fatal                 []FatalClient `yaml:"fatal"`
	DeletedConsumerGroups int64         `yaml:"deleted_consumer_groups"`
	ConsumerGroups        []Text        `yaml:"consumer_groups"`

	Steps []Text `yaml:"steps"`
}

// IsLossy reports whether the rollback would lose something.
func (r *Report) IsLossy() bool { return len(r.Losses) > 0 || len(r.Damaged) > 0 }

// Unchecked is something that the survey could not read.
type Unchecked struct {
	Reason Text `yaml:"reason"`
	Advice Text `yaml:"advice"`
}

// Topic is a topic that the survey has read.
type Topic struct {
	Name       string  `yaml:"name"`
	Partitions int     `yaml:"partitions"`
	Missing    []int32 `yaml:"missing"`
}

// Loss counts the records of one type that lose the same field, or are lost entirely.
type Loss struct {
	Log        string          `yaml:"log"`
	Type       string          `yaml:"type"`
	What       string          `yaml:"what"`
	Outcome    string          `yaml:"outcome"`
	Records    int64           `yaml:"records"` // including the superseded ones and the tombstones
	Superseded int64           `yaml:"superseded"`
	Tombstones int64           `yaml:"tombstones"`
	Entities   int             `yaml:"entities"`
	AtLeast    bool            `yaml:"at_least"`
	Top        []EntityRecords `yaml:"top"`
	Examples   []Example       `yaml:"examples"`
	Reason     Text            `yaml:"reason"`

	key tallyKey
}

// StopsLoad reports whether these records would keep the older Kafka release from loading their partitions.
func (l *Loss) StopsLoad() bool { return stopsLoad(l.key.outcome) }

// IsWhole reports whether the loss concerns whole records, and not a field.
func (l *Loss) IsWhole() bool { return l.key.what&(mv.WholeRecord|mv.Damaged) != 0 }

// reason describes a loss in one line.
func (l *Loss) reason() Text {
	records := table.Count(l.Records, "record")
	var parts []string
	if l.Superseded > 0 {
		parts = append(parts, fmt.Sprint(l.Superseded, " superseded"))
	}
	if l.Tombstones > 0 {
		parts = append(parts, table.Count(l.Tombstones, "tombstone"))
	}
	if parts != nil {
		records += " (" + strings.Join(parts, ", ") + ")"
	}
	if l.key.what == mv.Damaged {
		records = strings.Replace(records, "record", "damaged record", 1)
	}
	verb := "would lose " + l.What
	switch {
	case stopsLoad(l.key.outcome):
		verb = "would stop the load"
	case l.key.outcome == mv.Skipped:
		verb = "would be skipped"
	case l.key.what == mv.WholeRecord, l.key.what == mv.Damaged:
		verb = "would not be used"
	case l.key.isIgnored:
		verb = "would be read without " + l.What
	}
	return Text(fmt.Sprintf("%s: %s %s", l.Type, records, verb))
}

// EntityRecords counts the affected records of a group or transactional id.
type EntityRecords struct {
	Entity  Text  `yaml:"entity"`
	Records int64 `yaml:"records"`
	Latest  int64 `yaml:"latest"` // the records that are neither superseded nor tombstones
}

// Example is a record with a loss.
type Example struct {
	Entity    Text  `yaml:"entity"`
	Partition int32 `yaml:"partition"`
	Offset    int64 `yaml:"offset"`
	Key       Text  `yaml:"key"`
	Version   int16 `yaml:"version"`
	Problem   Text  `yaml:"problem"`
}

// FailedPartition is a partition that the older Kafka release loads only in part, or not at all.
type FailedPartition struct {
	Log       string `yaml:"log"`
	Partition int32  `yaml:"partition"`
	Outcome   string `yaml:"outcome"`
	Offset    int64  `yaml:"offset"` // the offset of the first record that stops the load
	Entities  int    `yaml:"entities"`
	Names     []Text `yaml:"names"`

	log     mv.Log
	outcome mv.Outcome
}

// Damage is a place in a segment that cannot be read.
type Damage struct {
	File     Text  `yaml:"file"`
	Position int64 `yaml:"position"`
	Problem  Text  `yaml:"problem"`
}

// FatalClient is a member or a producer that cannot continue.
type FatalClient struct {
	Entity        Text  `yaml:"entity"`
	Member        Text  `yaml:"member"`
	ProducerID    int64 `yaml:"producer_id"`
	InTransaction bool  `yaml:"in_transaction"`
}

// Text is a string that may contain any characters.
type Text string

// MarshalYAML implements yaml.Marshaler.
func (t Text) MarshalYAML() (any, error) { return yamltext.Node(string([]rune(t))), nil }

func texts(all []string) (converted []Text) {
	for _, s := range all {
		converted = append(converted, Text(s))
	}
	return converted
}
