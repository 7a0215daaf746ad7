package offsets

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/text/textfile"
)

// jsonStart matches the start of a JSON plan. It also requires a quote, because YAML can begin with a brace too.
var jsonStart = regexp.MustCompile(`^\s*\{\s*"`)

var topicID = regexp.MustCompile(`^[\w-]{22}$`)

// parsePlan reads a plan in JSON or YAML. It interprets the text of each value itself. A YAML decoder would read 020 as 16. It
// would also read a forgotten value as null, which tells kcoord to delete the offset.
func parsePlan(text io.Reader) (*adminpb.OffsetsPlan, error) {
	in, changes := bufio.NewReaderSize(text, 64<<10), newChangeList()
	read := newYAMLReader
	if start, _ := in.Peek(in.Size()); jsonStart.Match(start) {
		read = newJSONReader
	}
	next := read(in, changes.add)
	root, err := next()
	if errors.Is(err, io.EOF) {
		return nil, errors.New("it is empty")
	} else if err != nil {
		return nil, err
	}
	if second, err := next(); err == nil {
		return nil, fmt.Errorf("line %d: a second plan begins: put each plan into its own file", second.Line)
	} else if !errors.Is(err, io.EOF) {
		return nil, err
	}
	plan := &adminpb.OffsetsPlan{}
	return plan, readFields(root, fields{
		"group":  textField(&plan.Group),
		"state":  textField(&plan.State),
		"reason": optionalTextField(&plan.Reason),

		"creates_group": textField(new(string)), // ignored, because the check of the plan finds out whether the group exists now
		"at_broker": func(key string, value *yaml.Node) error {
			if value.Value != "true" && value.Value != "false" {
				return fmt.Errorf("line %d: %s must be true or false", value.Line, key)
			}
			plan.AtBroker = new(value.Value == "true")
			return nil
		},
		"changes": func(_ string, list *yaml.Node) error {
			if list.Kind != yaml.SequenceNode {
				return fmt.Errorf("line %d: changes must be a list", list.Line)
			}
			for _, n := range list.Content {
				if err := changes.add(n); err != nil {
					return err
				}
			}
			plan.Changes = changes.all
			return changes.checkRepeats()
		},
	}, "group")
}

var errTooManyChanges = textfile.Exceeded("it has more than the limit of %d changes", maxChanges)

// changeList collects the changes of a plan.
type changeList struct {
	all   []*adminpb.OffsetChange
	lines []int
	names *sharedNames

	fields    fields // store their values in next and partition; building them for each change would take most of the time
	next      adminpb.OffsetChange
	partition *int32
}

func newChangeList() *changeList {
	l := &changeList{names: newSharedNames()}
	c := &l.next
	l.fields = fields{
		"topic": textField(&c.Topic), "partition": numberField(&l.partition), "current": numberField(&c.Current), "new": numberField(&c.New),
		"leader_epoch": numberField(&c.LeaderEpoch), "metadata": textField(&c.Metadata), "note": textField(&c.Note),
		"topic_id": optionalTextField(&c.TopicId),
	}
	return l
}

// add keeps no reference to the node n.
func (l *changeList) add(n *yaml.Node) error {
	c := &l.next
	*c = adminpb.OffsetChange{}
	switch err := readFields(n, l.fields, "topic", "partition"); {
	case err != nil:
		return err
	case len(l.all) == maxChanges:
		return errTooManyChanges
	case *l.partition < 0 || c.GetNew() < 0:
		return fmt.Errorf("line %d: the partition and the new offset must not be negative", n.Line)
	case c.TopicId != nil && !topicID.MatchString(*c.TopicId):
		return fmt.Errorf("line %d: topic_id is %.40q: use the 22 characters that Kafka's tools show, or remove the key", n.Line, *c.TopicId)
	}
	if c.TopicId != nil {
		*c.TopicId = l.names.share(*c.TopicId)
	}
	l.lines = append(l.lines, n.Line)
	l.all = append(l.all, &adminpb.OffsetChange{
		Topic: l.names.share(c.Topic), Partition: *l.partition, Current: c.Current, New: c.New,
		LeaderEpoch: c.LeaderEpoch, Metadata: c.Metadata, Note: c.Note, TopicId: c.TopicId,
	})
	l.names.size += len(c.Metadata) + len(c.Note)
	return l.names.checkSize()
}

// checkRepeats returns an error if a partition has two changes. Sorting takes less memory than a map.
func (l *changeList) checkRepeats() error {
	order := make([]int, len(l.all))
	for i := range order {
		order[i] = i
	}
	at := func(i int) entity.TopicPartition { return entity.PartitionOf(l.all[i].Topic, l.all[i].Partition) }
	slices.SortFunc(order, func(a, b int) int { return cmp.Or(at(a).Compare(at(b)), a-b) })
	for i := 1; i < len(order); i++ {
		if first, p := order[i-1], at(order[i]); at(first) == p {
			return fmt.Errorf("line %d: %s is already in line %d: remove one of them", l.lines[order[i]], p, l.lines[first])
		}
	}
	return nil
}

// fields maps each key of a YAML mapping to the function that stores the key's value.
type fields map[string]func(key string, value *yaml.Node) error

// grpcKeys has the keys that gRPC tools spell differently.
var grpcKeys = map[string]string{"leaderEpoch": "leader_epoch", "topicId": "topic_id", "createsGroup": "creates_group", "atBroker": "at_broker"}

func readFields(n *yaml.Node, known fields, required ...string) error {
	keys := func() string { return strings.Join(slices.Sorted(maps.Keys(known)), ", ") }
	if n = cmp.Or(n.Alias, n); n.Kind != yaml.MappingNode {
		return fmt.Errorf("line %d: expected the keys %s", n.Line, keys())
	}
	values := map[string]*yaml.Node{}
	for pair := range slices.Chunk(n.Content, 2) {
		key, value := pair[0].Value, cmp.Or(pair[1].Alias, pair[1])
		key = cmp.Or(grpcKeys[key], key)
		switch {
		case known[key] == nil:
			return fmt.Errorf("line %d: unknown key %.40q: use %s", pair[0].Line, key, keys())
		case values[key] != nil:
			return fmt.Errorf("line %d: the key %s appears twice: remove one", pair[0].Line, key)
		}
		values[key] = value
		if err := known[key](key, value); err != nil {
			return err
		}
	}
	for _, key := range required {
		if values[key] == nil || isNull(values[key]) {
			return fmt.Errorf("line %d: %s is missing", n.Line, key)
		}
	}
	return nil
}

func isNull(n *yaml.Node) bool { return n.Tag == "!!null" }

func textField(to *string) func(string, *yaml.Node) error {
	return func(key string, n *yaml.Node) error {
		if n.Kind != yaml.ScalarNode || n.Style&yaml.TaggedStyle != 0 && n.Tag != "!!str" {
			return fmt.Errorf("line %d: %s must be text: put it in quotes", n.Line, key)
		}
		if !isNull(n) {
			*to = n.Value
		}
		return nil
	}
}

func optionalTextField(to **string) func(string, *yaml.Node) error {
	return func(key string, n *yaml.Node) error {
		if isNull(n) {
			return nil
		}
		*to = new(string)
		return textField(*to)(key, n)
	}
}

func numberField[T int32 | int64](to **T) func(string, *yaml.Node) error {
	return func(key string, n *yaml.Node) error {
		if isNull(n) && n.Value != "" && key != "new" { // an explicit null leaves the field unset; refuse it for the key "new", because an unset new offset means a deletion
			return nil
		}
		number, err := parseNumber[T](key, n.Value)
		if err != nil {
			return fmt.Errorf("line %d: %w", n.Line, err)
		}
		*to = &number
		return nil
	}
}
