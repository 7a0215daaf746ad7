package wire

import (
	"math"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// layouts describe the requests that kcoord decodes. Validate checks a request against its layout before kmsg reads it,
// for two reasons:
//
//   - kmsg allocates as many elements as a request announces, although an element may take a single byte.
//   - kmsg reads null as an empty list. Kafka refuses null for these lists, since a lost list is not an empty one: a
//     SyncGroup request without its assignments would leave all members without partitions.
//
// kmsg cannot provide the layouts: it contains the fields and versions only as generated code. TestLayouts compares
// them with that code in all versions.
//
// Each field of a layout is written as a letter or a list:
//
//	s           a string
//	b           bytes
//	n           bytes that may be null
//	z, h, i, l  a number of 1, 2, 4 or 8 bytes
//	u           an id of 16 bytes
//	t           the tagged fields of a struct that is not in a list
//	_           no bytes; [i _] is a list of structs with one field, and [i] a list of numbers
//	[…]         a list, with the fields of its elements
//	[…]?        a list that may be null
//	{…}         a struct that may be null
//
// A field may exist only in some versions: @3 stands for version 3 and later, @-3 for version 3 and earlier, and
// @2@-4 for versions 2 to 4.
var layouts = map[kmsg.Key][]field{
	kmsg.Produce:                layout("s@3 h i [s@-12 u@13 [i n]]"),
	kmsg.Metadata:               layout("[u@10 s]? z@4 z@8@-10 z@8"),
	kmsg.OffsetCommit:           layout("s i@1 s@1 s@7 l@2@-4 [s@-9 u@10 [i l l@1@-1 i@6 s]]"),
	kmsg.OffsetFetch:            layout("s@-7 [s [i]]?@-7 [s s@9 i@9 [s@-9 u@10 [i]]?]@8 z@7"),
	kmsg.FindCoordinator:        layout("s@-3 z@1 [s]@4"),
	kmsg.JoinGroup:              layout("s i i@1 s s@5 s [s b] s@8"),
	kmsg.Heartbeat:              layout("s i s s@3"),
	kmsg.LeaveGroup:             layout("s s@-2 [s s s@5]@3"),
	kmsg.SyncGroup:              layout("s i s s@3 s@5 s@5 [s b]"),
	kmsg.DescribeGroups:         layout("[s] z@3"),
	kmsg.ListGroups:             layout("[s]@4 [s]@5"),
	kmsg.SASLHandshake:          layout("s"),
	kmsg.ApiVersions:            layout("s@3 s@3 s@5 i@5"),
	kmsg.InitProducerID:         layout("s i l@3 h@3"),
	kmsg.AddPartitionsToTxn:     layout("[s l h z [s [i]]]@4 s@-3 l@-3 h@-3 [s [i]]@-3"),
	kmsg.AddOffsetsToTxn:        layout("s l h s"),
	kmsg.EndTxn:                 layout("s l h z"),
	kmsg.WriteTxnMarkers:        layout("[l h z [s [i]] i z@2]"),
	kmsg.TxnOffsetCommit:        layout("s s l h i@3 s@3 s@3 [s@-5 u@6 [i l i@2 s]]"),
	kmsg.SASLAuthenticate:       layout("b"),
	kmsg.DeleteGroups:           layout("[s]"),
	kmsg.OffsetDelete:           layout("s [s [i]]"),
	kmsg.UpdateFeatures:         layout("i [s h z@-0 z@1] z@1"),
	kmsg.DescribeTransactions:   layout("[s]"),
	kmsg.ListTransactions:       layout("[s] [l] l@1 s@2"),
	kmsg.ConsumerGroupHeartbeat: layout("s s i s s i [s]? s@1 s [u [i]]?"),
	kmsg.ConsumerGroupDescribe:  layout("[s] z"),

	// These are the requests of streams groups and share groups.
	kmsg.StreamsGroupHeartbeat: layout("s s i i s s i {i [s [s] [s] [s i h [s s]] [s] [s i h [s s]] [[h] [h] [h]]]} " +
		"[s [i]]? [s [i]]? [s [i]]? s {s h} [s s]? [s i l]? [s i l]? z"),
	kmsg.StreamsGroupDescribe:      layout("[s] z z@1"),
	kmsg.ShareGroupHeartbeat:       layout("s s i s [s]?"),
	kmsg.ShareGroupDescribe:        layout("[s] z"),
	kmsg.DescribeShareGroupOffsets: layout("[s [s [i]]?]"),
	kmsg.AlterShareGroupOffsets:    layout("s [s [i l]]"),
	kmsg.DeleteShareGroupOffsets:   layout("s [s _]"),

	// Requests that kcoord answers on its quorum port.
	kmsg.DescribeQuorum:  layout("[s [i _]]"),
	kmsg.DescribeCluster: layout("z z@1 z@2"),
	kmsg.AddRaftVoter:    layout("s i i u [s s h] z@1"),
	kmsg.RemoveRaftVoter: layout("s i u"),
	kmsg.UpdateRaftVoter: layout("s i i u [s s h] h h t"),

	// Requests that a gateway answers in its role as a voter of kcoord's quorum.
	kmsg.DescribeConfigs:         layout("[z s [s]?] z@1 z@3"),
	kmsg.AlterReplicaLogDirs:     layout("[s [s [i]]]"),
	kmsg.DescribeLogDirs:         layout("[s [i]]?"),
	kmsg.IncrementalAlterConfigs: layout("[z s [s z s]] z"),
	kmsg.DescribeProducers:       layout("[s [i]]"),

	// A sidecar also decodes this request, to guard its broker's settings.
	kmsg.AlterConfigs: layout("[z s [s s]] z"),

	// These layouts describe only the versions that Kafka 4 removed. kcoord does not decode later versions of these requests.
	kmsg.Fetch:                   layout("i i i i@3 [s [i l i]]"),
	kmsg.ListOffsets:             layout("i [s [i l i]]"),
	kmsg.CreateTopics:            layout("[s i h [i [i]] [s s]] i z@1"),
	kmsg.DeleteTopics:            layout("[s] i"),
	kmsg.OffsetForLeaderEpoch:    layout("[s [i i]]"),
	kmsg.DescribeACLs:            layout("z s s s z z"),
	kmsg.CreateACLs:              layout("[z s s s z z]"),
	kmsg.DeleteACLs:              layout("[z s s s z z]"),
	kmsg.CreateDelegationToken:   layout("[s s] l"),
	kmsg.RenewDelegationToken:    layout("b l"),
	kmsg.ExpireDelegationToken:   layout("b l"),
	kmsg.DescribeDelegationToken: layout("[s s]?"),
}

// field is a field of a layout.
type field struct {
	kind     byte
	min, max int16   // the versions that have the field
	elements []field // the fields of a struct, or of each element of a list
	nullable bool    // whether a list may be null
}

// fixedSizes are the sizes of numbers and ids in bytes.
var fixedSizes = map[byte]int{'z': 1, 'h': 2, 'i': 4, 'l': 8, 'u': 16}

func layout(text string) []field {
	fields, rest := parseFields(text)
	if rest != "" {
		panic("wire: unexpected text after a layout: " + rest)
	}
	return fields
}

// parseFields parses the fields of a layout or list, and returns the text after them.
func parseFields(text string) (fields []field, rest string) {
	for text != "" && text[0] != ']' && text[0] != '}' {
		f := field{kind: text[0], max: math.MaxInt16}
		text = text[1:]
		switch f.kind {
		case '[':
			f.elements, text = parseFields(text)
			text, f.nullable = strings.CutPrefix(strings.TrimPrefix(text, "]"), "?")
		case '{':
			f.elements, text = parseFields(text)
			text = strings.TrimPrefix(text, "}")
		}
		for strings.HasPrefix(text, "@") {
			text = f.parseVersions(text[1:])
		}
		fields = append(fields, f)
		text = strings.TrimPrefix(text, " ")
	}
	return fields, text
}

// parseVersions parses a version bound at the start of text: "3" sets f.min, and "-3" sets f.max. It returns the rest of text.
func (f *field) parseVersions(text string) (rest string) {
	rest = strings.TrimLeft(text, "-0123456789")
	number, isMax := strings.CutPrefix(text[:len(text)-len(rest)], "-")
	n, err := strconv.ParseInt(number, 10, 16)
	if err != nil {
		panic("wire: a layout has no version after @: " + text)
	}
	if isMax {
		f.max = int16(n)
	} else {
		f.min = int16(n)
	}
	return rest
}

// skipFields skips fields. It sets Malformed if a required field is null.
func (d *Decoder) skipFields(fields []field, version int16) {
	for i := range fields {
		f := &fields[i]
		switch {
		case version < f.min || version > f.max:
		case f.kind == 's': // kmsg checks which strings may be null
			d.Next(max(d.stringLen(), 0))
		case f.kind == 'b':
			d.skipBytes(false)
		case f.kind == 'n':
			d.skipBytes(true)
		case f.kind == 't':
			d.SkipTags()
		case f.kind == '[':
			d.skipList(f, version)
		case f.kind == '{':
			d.skipStruct(f, version)
		default:
			d.Next(fixedSizes[f.kind])
		}
	}
}

// skipStruct skips a struct that may be null. Kafka reads any negative marker byte as null, but kmsg reads only -1 as null.
func (d *Decoder) skipStruct(f *field, version int16) {
	switch marker := d.Next(1); {
	case d.Malformed, int8(marker[0]) == -1:
	case int8(marker[0]) < 0:
		d.Malformed = true
	default:
		d.skipFields(f.elements, version)
		d.SkipTags()
	}
}

func (d *Decoder) skipList(f *field, version int16) {
	n, null := d.NullableArrayLen(1)
	d.Malformed = d.Malformed || null && !f.nullable
	for ; n > 0 && !d.Malformed; n-- {
		d.skipFields(f.elements, version)
		if len(f.elements) > 1 { // a list of plain values has no tags
			d.SkipTags()
		}
	}
}

// Validate checks a request without allocating anything. It returns how many elements all arrays have together. ok is
// false if Kafka would refuse the request.
func Validate(key, version int16, flexible bool, body []byte) (elements int, ok bool) {
	fields, known := layouts[kmsg.Key(key)]
	if !known {
		return 0, false
	}
	d := Decoder{body: body, flexible: flexible}
	d.skipFields(fields, version)
	d.SkipTags()
	return d.elements, !d.Malformed
}
