package offsets

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/kcoord/kcoord/api/admin/adminpb"
)

// jsonStart tells JSON from YAML, which can also begin with a brace.
var jsonStart = regexp.MustCompile(`^\s*\{\s*"`)

var topicID = regexp.MustCompile(`^[\w-]{22}$`)

// parsePlan reads a plan in JSON or YAML. It takes values as they are written, because YAML would read 020 as 16, and
// a forgotten offset as an order to delete it.
func parsePlan(text []byte) (*adminpb.OffsetsPlan, error) {
	next := yamlDocuments(text)
	if jsonStart.Match(text) {
		next = newJSONReader(text).next
	}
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
		"changes": func(_ string, list *yaml.Node) (err error) {
			plan.Changes, err = readChanges(list)
			return err
		},
	}, "group")
}

func readChanges(list *yaml.Node) (changes []*adminpb.OffsetChange, err error) {
	if list.Kind != yaml.SequenceNode {
		return nil, fmt.Errorf("line %d: changes must be a list", list.Line)
	}
	lines := map[string]int{}
	for _, n := range list.Content {
		c := &adminpb.OffsetChange{}
		var partition *int32
		err := readFields(n, fields{
			"topic": textField(&c.Topic), "partition": numberField(&partition), "current": numberField(&c.Current), "new": numberField(&c.New),
			"leader_epoch": numberField(&c.LeaderEpoch), "metadata": textField(&c.Metadata), "note": textField(&c.Note),
			"topic_id": optionalTextField(&c.TopicId),
		}, "topic", "partition")
		if err != nil {
			return nil, err
		}
		c.Partition = *partition
		name := fmt.Sprint(c.GetTopic(), "-", c.GetPartition())
		switch {
		case c.GetPartition() < 0 || c.GetNew() < 0:
			return nil, fmt.Errorf("line %d: the partition and the new offset must not be negative", n.Line)
		case c.TopicId != nil && !topicID.MatchString(*c.TopicId):
			return nil, fmt.Errorf("line %d: topic_id is %.40q: use the 22 characters that Kafka's tools show, or remove the key", n.Line, *c.TopicId)
		case lines[name] != 0:
			return nil, fmt.Errorf("line %d: %s is already in line %d: remove one of them", n.Line, name, lines[name])
		}
		lines[name] = n.Line
		changes = append(changes, c)
	}
	return changes, nil
}

// fields has a function for each key of a mapping, which stores its value.
type fields map[string]func(key string, value *yaml.Node) error

// grpcKeys has the keys that gRPC tools spell differently.
var grpcKeys = map[string]string{"leaderEpoch": "leader_epoch", "topicId": "topic_id"}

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
		if isNull(n) && n.Value != "" && key != "new" { // an explicit null; for new, it would delete the offset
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

// yamlDocuments returns a function that reads the next document that is not empty, or returns io.EOF.
func yamlDocuments(text []byte) func() (*yaml.Node, error) {
	d := yaml.NewDecoder(bytes.NewReader(text))
	return func() (*yaml.Node, error) {
		for {
			var document yaml.Node
			if err := d.Decode(&document); err != nil {
				return nil, err
			}
			if root := document.Content[0]; !isNull(root) {
				return root, nil
			}
		}
	}
}

// jsonReader reads JSON as YAML nodes. The YAML parser refuses some JSON, such as escaped surrogate pairs.
type jsonReader struct {
	d       *json.Decoder
	text    []byte
	counted int64 // bytes whose line breaks are included in line
	line    int
}

func newJSONReader(text []byte) *jsonReader {
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	return &jsonReader{d: d, text: text, line: 1}
}

// next reads the next document, or returns io.EOF.
func (r *jsonReader) next() (*yaml.Node, error) {
	n, err := r.value(0)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, fmt.Errorf("line %d: %w", r.line, err)
	}
	return n, err
}

// value reads a value with its contents. It returns nil at the end of an object or an array.
func (r *jsonReader) value(depth int) (*yaml.Node, error) {
	token, err := r.d.Token()
	r.line += bytes.Count(r.text[r.counted:r.d.InputOffset()], []byte("\n"))
	r.counted = r.d.InputOffset()
	switch {
	case errors.Is(err, io.EOF) && depth > 0:
		return nil, io.ErrUnexpectedEOF
	case err != nil:
		return nil, err
	case depth > 10:
		return nil, errors.New("the values are nested too deeply")
	}
	n := &yaml.Node{Kind: yaml.ScalarNode, Line: r.line}
	switch token {
	case nil:
		n.Tag, n.Value = "!!null", "null"
	case json.Delim('}'), json.Delim(']'):
		return nil, nil
	case json.Delim('{'):
		n.Kind = yaml.MappingNode
	case json.Delim('['):
		n.Kind = yaml.SequenceNode
	default:
		n.Value = fmt.Sprint(token)
	}
	for n.Kind != yaml.ScalarNode {
		child, err := r.value(depth + 1)
		if err != nil {
			return nil, err
		}
		if child == nil {
			break
		}
		n.Content = append(n.Content, child)
	}
	return n, nil
}
