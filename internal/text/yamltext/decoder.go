package yamltext

import (
	"bytes"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/kcoord/kcoord/internal/text/textfile"
)

const (
	// MaxDepth limits how deeply mappings and lists are nested.
	MaxDepth = 32
	// maxAliasedBytes limits the total size of the text that YAML aliases repeat.
	maxAliasedBytes = 16 << 20
)

// ErrTooDeep is the error for an input that exceeds MaxDepth.
var ErrTooDeep = textfile.Exceeded("the values are nested too deeply: the limit is %d levels", MaxDepth)

// Decoder parses YAML within limits, so that a caller can walk the nodes and follow all aliases. If the text exceeds a
// limit, the error is a textfile.LimitError.
type Decoder struct {
	parser       *yaml.Decoder
	maxEntries   int
	entries      int
	aliasedBytes int
	definesTags  bool
}

// NewDecoder returns a decoder for a text with at most maxEntries keys and list items, in all documents together.
func NewDecoder(text []byte, maxEntries int) *Decoder {
	return &Decoder{
		parser: yaml.NewDecoder(bytes.NewReader(text)), maxEntries: maxEntries, entries: estimateEntries(text),
		definesTags: bytes.Contains(text, []byte("%TAG")) && tagDirective.Match(text), // Contains is far quicker than Match, so it comes first
	}
}

// tagDirective matches a %TAG line, which defines a prefix for tags. The Decoder refuses such lines, because the parser would
// copy the prefix for each value.
var tagDirective = regexp.MustCompile(`(^|[\n\r\x{85}\x{2028}\x{2029}\x{feff}])%TAG[ \t]`)

// estimateEntries estimates the number of keys and list items before the text is parsed. It counts the punctuation that can begin
// an entry, even in strings and comments. The estimate is needed because the parser has no limit of its own, and takes hundreds
// of bytes for each entry.
func estimateEntries(text []byte) (entries int) {
	for i, c := range text {
		switch c {
		case ',', '[', '{':
			entries++
		case ':', '-', '?':
			if i+1 == len(text) || text[i+1] <= ' ' || text[i+1] > '~' { // a byte above '~' may begin one of YAML's non-ASCII line breaks
				entries++
			}
		}
	}
	return entries
}

// Decode reads the next document, or returns io.EOF.
func (d *Decoder) Decode(document *yaml.Node) error {
	if d.definesTags {
		return textfile.Exceeded("the YAML has a %%TAG directive: remove it")
	}
	if d.entries > d.maxEntries {
		return textfile.Exceeded("the YAML has more than the limit of %d entries", d.maxEntries)
	}
	if err := d.parser.Decode(document); err != nil {
		if strings.Contains(err.Error(), "exceeded max depth") { // the parser's own limit is far higher
			return ErrTooDeep
		}
		return err
	}
	return d.check(document.Content[0], make([]*yaml.Node, 0, MaxDepth+1), false)
}

// check walks a node as if its aliases were expanded, and stops at the first limit.
func (d *Decoder) check(n *yaml.Node, parents []*yaml.Node, isAliased bool) error {
	if n.Kind == yaml.AliasNode {
		if slices.Contains(parents, n.Alias) {
			return textfile.Exceeded("the anchor in line %d contains itself: remove the alias in line %d", n.Alias.Line, n.Line)
		}
		n, isAliased = n.Alias, true
	}
	if isAliased {
		d.entries += len(n.Content)
		d.aliasedBytes += len(n.Value)
	}
	switch {
	case len(parents) > MaxDepth:
		return ErrTooDeep
	case d.entries > d.maxEntries:
		return textfile.Exceeded("the aliases expand to more than the limit of %d entries", d.maxEntries)
	case d.aliasedBytes > maxAliasedBytes:
		return textfile.Exceeded("the aliases expand to more than the limit of %d MiB", maxAliasedBytes>>20)
	}
	for _, child := range n.Content {
		if err := d.check(child, append(parents, n), isAliased); err != nil {
			return err
		}
	}
	return nil
}
