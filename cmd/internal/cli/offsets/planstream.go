package offsets

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"

	"github.com/klauspost/compress/snappy"
	"go.yaml.in/yaml/v3"

	"github.com/kcoord/kcoord/internal/text/textfile"
	"github.com/kcoord/kcoord/internal/text/yamltext"
)

// The syntax tree of a plan for a million partitions would take gigabytes. So while the readers in this file parse a plan, they
// pass its offset changes to a callback and drop them from the tree. Some changes are not passed on and stay in the tree, such as
// the last chunk of a YAML list. Each reader returns a function that returns the next document, or io.EOF.

// chunkBytes is how much of a list of changes is parsed at once. YAML's anchors work only within a chunk.
const chunkBytes = 1 << 20

var (
	changesKey = regexp.MustCompile(`^changes:\s*(#.*\s*)?$`)
	listItem   = regexp.MustCompile(`^ *-\s`)
)

func newYAMLReader(in *bufio.Reader, add func(*yaml.Node) error) func() (*yaml.Node, error) {
	text, err := cutChanges(bufio.NewReader(textfile.Limit{LineBytes: maxTreeBytes}.Reader(in)), add)
	d := yamltext.NewDecoder(text, maxTreeEntries)
	return func() (*yaml.Node, error) {
		for err == nil {
			var document yaml.Node
			if err = d.Decode(&document); err == nil && !isNull(document.Content[0]) {
				return document.Content[0], nil
			} else if err != nil && !errors.Is(err, io.EOF) && !textfile.IsExceeded(err) {
				err = explainSpaces(text, err)
			}
		}
		return nil, err
	}
}

// explainSpaces replaces an error of the parser with a clearer one, if a line has a tab or a no-break space where YAML needs a
// plain space.
func explainSpaces(text []byte, err error) error {
	if line := yamltext.FalseSpace(string(text)); line > 0 {
		return fmt.Errorf("line %d has a tab or a no-break space: replace it with spaces", line)
	}
	return err
}

// cutChanges passes the changes of a YAML plan to add, and returns the plan's text with empty lines in their place. The parser
// cannot stream a list, so cutChanges finds the items by their indentation.
func cutChanges(in *bufio.Reader, add func(*yaml.Node) error) (text []byte, _ error) {
	var hasKey, isOver bool
	var dash []byte      // the indentation and dash with which each item of the list begins
	var start, lines int // where the current chunk begins in text, and the number of lines before it
	var blanks int       // the number of empty lines that stand in text for the chunks
	var items int
	chunks := chunkQueue{parse: func(chunk []byte, lines int) error { return addChunk(chunk, lines, add) }}
	for {
		line, err := in.ReadBytes('\n')
		if err != nil && !errors.Is(err, io.EOF) {
			return nil, err
		}
		switch content := bytes.TrimSpace(line); {
		case isOver, len(content) == 0, content[0] == '#':
		case !hasKey:
			hasKey = changesKey.Match(line)
		case dash == nil && listItem.Match(line):
			dash, start, lines = line[:bytes.IndexByte(line, '-')+1], len(text), bytes.Count(text, []byte("\n"))
			items++
		case dash == nil, line[0] != ' ' && !listItem.Match(line):
			isOver = true
		case bytes.HasPrefix(line, dash) && listItem.Match(line):
			if items++; items > maxChanges {
				return nil, errTooManyChanges
			}
			if len(text)-start < chunkBytes {
				break
			}
			if err := chunks.push(text[start:], lines); err != nil {
				return nil, err
			}
			breaks := bytes.Count(text[start:], []byte("\n"))
			text = append(text[:start], bytes.Repeat([]byte("\n"), breaks)...)
			start, lines, blanks = len(text), lines+breaks, blanks+breaks
		}
		text = append(text, line...)
		if len(text)-blanks > maxTreeBytes {
			return nil, textfile.Exceeded("the YAML outside a plain list of changes is larger than the limit of %d MiB", maxTreeBytes>>20)
		}
		if errors.Is(err, io.EOF) {
			return text, chunks.parseDownTo(0)
		}
	}
}

// chunkQueue keeps the chunks of a list of changes, compressed, until their end is known. Parsing takes many times as long as
// reading, so a plan that exceeds a limit is refused much sooner this way.
type chunkQueue struct {
	parse  func(chunk []byte, lines int) error
	chunks []queuedChunk
	size   int // the compressed bytes of all chunks
}

type queuedChunk struct {
	compressed []byte
	lines      int // the number of lines before the chunk in its file
}

// push queues a copy of a chunk. If the queue is full, it parses the oldest chunks.
func (q *chunkQueue) push(chunk []byte, lines int) error {
	compressed := bytes.Clone(snappy.Encode(nil, chunk)) // Encode's result has room for the whole chunk
	q.chunks, q.size = append(q.chunks, queuedChunk{compressed, lines}), q.size+len(compressed)
	return q.parseDownTo(maxQueuedBytes)
}

// parseDownTo parses the oldest chunks, until the others take at most size bytes.
func (q *chunkQueue) parseDownTo(size int) error {
	for q.size > size {
		oldest := q.chunks[0]
		q.chunks, q.size = slices.Delete(q.chunks, 0, 1), q.size-len(oldest.compressed)
		chunk, err := snappy.Decode(nil, oldest.compressed)
		if err != nil {
			return err
		}
		if err := q.parse(chunk, oldest.lines); err != nil {
			return err
		}
	}
	return nil
}

// addChunk parses some items of a YAML list, and passes each to add. The argument lines is the number of lines before the chunk
// in its file.
func addChunk(chunk []byte, lines int, add func(*yaml.Node) error) error {
	var document yaml.Node
	if yamltext.NewDecoder(chunk, maxTreeEntries).Decode(&document) != nil {
		inPlace := slices.Concat(bytes.Repeat([]byte("\n"), lines), chunk)
		return yamltext.NewDecoder(inPlace, maxTreeEntries).Decode(&document) // fails again, now with the file's line number in the error
	}
	moveDown(&document, lines)
	for _, item := range document.Content[0].Content {
		if err := add(item); err != nil {
			return err
		}
	}
	return nil
}

func moveDown(n *yaml.Node, lines int) {
	n.Line += lines
	for _, child := range n.Content {
		moveDown(child, lines)
	}
}

// jsonReader reads JSON as YAML nodes. The YAML parser refuses some JSON, such as escaped surrogate pairs.
type jsonReader struct {
	in     io.Reader
	d      *jsontext.Decoder
	add    func(*yaml.Node) error
	addErr error
	ahead  bytes.Buffer // the input that the decoder has read ahead of the last token that it returned
	offset int64        // the file position of the first byte in ahead
	line   int
	nodes  []*yaml.Node // the first used ones are in the tree; the others are left from earlier changes, and are used again
	used   int
	size   int // the bytes of text in the tree
}

func newJSONReader(in *bufio.Reader, add func(*yaml.Node) error) func() (*yaml.Node, error) {
	r := openJSON(in, 1, add)
	return func() (*yaml.Node, error) {
		n, err := r.value(0, false)
		return n, r.explain(err)
	}
}

func openJSON(in io.Reader, line int, add func(*yaml.Node) error) *jsonReader {
	r := &jsonReader{in: in, add: add, line: line}
	r.d = jsontext.NewDecoder(r, jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true)) // readFields and readText have clearer errors
	return r
}

// explain adds the line to an error of the decoder.
func (r *jsonReader) explain(err error) error {
	if err == nil || errors.Is(err, io.EOF) || r.addErr != nil {
		return err
	}
	if syntax, ok := errors.AsType[*jsontext.SyntacticError](err); ok {
		r.advanceTo(syntax.ByteOffset)
		err = syntax.Err
	} else if limit, ok := errors.AsType[textfile.LimitError](err); ok {
		err = limit // without the decoder's prefix
	}
	return fmt.Errorf("line %d: %w", r.line, err)
}

// advanceTo counts the lines up to a position in the file. It returns the bytes since the previous position.
func (r *jsonReader) advanceTo(offset int64) []byte {
	passed := r.ahead.Next(int(max(offset-r.offset, 0)))
	r.line, r.offset = r.line+bytes.Count(passed, []byte("\n")), r.offset+int64(len(passed))
	return passed
}

// Read passes the input to the JSON decoder, and fails if a single value is too long. The decoder calls Read only while its next
// token is incomplete.
func (r *jsonReader) Read(p []byte) (int, error) {
	if r.ahead.Len() > maxJSONValueBytes {
		return 0, textfile.Exceeded("a value is longer than the limit of %d MiB", maxJSONValueBytes>>20)
	}
	n, err := r.in.Read(p)
	r.ahead.Write(p[:n])
	return n, err
}

// value reads a value with its contents. It returns nil at the end of an object or an array.
func (r *jsonReader) value(depth int, isChanges bool) (*yaml.Node, error) {
	token, err := r.d.ReadToken()
	r.advanceTo(r.d.InputOffset())
	switch {
	case err != nil:
		return nil, err
	case depth > yamltext.MaxDepth:
		return nil, yamltext.ErrTooDeep
	case r.used > maxTreeEntries, r.size > maxTreeBytes:
		return nil, textfile.Exceeded("the JSON outside the list of changes has more than the limit of %d entries or %d MiB", maxTreeEntries, maxTreeBytes>>20)
	}
	var n *yaml.Node
	switch token.Kind() {
	case '}', ']':
		return nil, nil
	case '{':
		n = r.newNode(yaml.MappingNode)
	case '[':
		n = r.newNode(yaml.SequenceNode)
		if isChanges {
			return n, r.readChanges()
		}
	default:
		n = r.newNode(yaml.ScalarNode)
		n.Value = token.String()
		if token.Kind() == 'n' {
			n.Tag = "!!null"
		}
		r.size += len(n.Value)
		return n, nil
	}
	for {
		count := len(n.Content)
		child, err := r.value(depth+1, depth == 0 && count%2 == 1 && n.Content[count-1].Value == "changes")
		if err != nil {
			return nil, err
		}
		if child == nil {
			return n, nil
		}
		n.Content = append(n.Content, child)
	}
}

// readChanges reads the rest of the list of changes, and passes each change to add.
func (r *jsonReader) readChanges() error {
	chunks := chunkQueue{parse: r.addChunk}
	err := r.queueChanges(&chunks)
	if r.addErr != nil || textfile.IsExceeded(err) {
		return err
	}
	return cmp.Or(chunks.parseDownTo(0), err) // report a mistake in an earlier chunk first
}

// queueChanges cuts the rest of the list of changes into chunks. Each chunk is a JSON array.
func (r *jsonReader) queueChanges(chunks *chunkQueue) error {
	var chunk []byte
	for items := 0; r.d.PeekKind() != ']'; {
		chunk = append(chunk[:0], '[')
		lines := r.line - 1
		for len(chunk) < chunkBytes && r.d.PeekKind() != ']' {
			change, err := r.d.ReadValue()
			if err != nil {
				return err
			}
			if items++; items > maxChanges {
				r.addErr = errTooManyChanges
				return r.addErr
			}
			passed := r.advanceTo(r.d.InputOffset())
			if comma := bytes.IndexByte(passed[:len(passed)-len(change)], ','); comma >= 0 && len(chunk) == 1 {
				passed[comma] = ' ' // it follows the last change of the previous chunk
			}
			chunk = append(chunk, passed...)
		}
		if err := chunks.push(append(chunk, ']'), lines); err != nil {
			return err
		}
	}
	_, err := r.d.ReadToken()
	return err
}

// addChunk passes the changes in a chunk to add. The argument lines is the number of lines before the chunk in its file.
func (r *jsonReader) addChunk(chunk []byte, lines int) error {
	inner := openJSON(bytes.NewReader(chunk), lines+1, nil)
	_, r.addErr = inner.d.ReadToken() // the opening bracket
	for r.addErr == nil {
		inner.used, inner.size = 0, 0
		switch change, err := inner.value(2, false); {
		case err != nil:
			r.addErr = inner.explain(err)
		case change == nil:
			return nil
		default:
			r.addErr = r.add(change)
		}
	}
	return r.addErr
}

// newNode returns an empty node in the current line.
func (r *jsonReader) newNode(kind yaml.Kind) *yaml.Node {
	if r.used == len(r.nodes) {
		r.nodes = append(r.nodes, new(yaml.Node))
	}
	n := r.nodes[r.used]
	r.used++
	n.Kind, n.Line, n.Tag, n.Value, n.Content = kind, r.line, "", "", n.Content[:0]
	return n
}
