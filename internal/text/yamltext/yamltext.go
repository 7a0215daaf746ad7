// Package yamltext puts text with any characters into the YAML and JSON output of commands. It also parses handwritten YAML,
// applies the limits below, and finds typing mistakes.
//
// # Limits
//
// A Decoder limits the depth, the number of entries, and the text that aliases repeat. An entry is a key or an item of a list.
// Before parsing, the Decoder estimates the number of entries from the punctuation, so commas in strings and comments count too.
// After parsing, it counts each alias as a copy of its anchor. In such a copy, a key and its value count as two entries. The
// Decoder refuses %TAG directives, and an anchor that contains itself.
package yamltext

import (
	"regexp"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
)

// Node returns a YAML node for a string. The node is in double quotes if the string has unprintable characters, because
// table.JSON escapes these, and YAML allows escapes only in double quotes.
func Node(s string) *yaml.Node {
	n := &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: s}
	if strings.ContainsFunc(s, func(r rune) bool { return !strconv.IsPrint(r) }) {
		n.Style = yaml.DoubleQuotedStyle
	}
	return n
}

// falseSpace matches a tab or a no-break space in a place where YAML needs a space.
var falseSpace = regexp.MustCompile(`(?m)^ *\t|^ *([\w.-]+:|-)?\x{a0}`)

// FalseSpace returns the first line with a tab or a no-break space where YAML needs a space, or 0. The parser's errors do
// not name this cause.
func FalseSpace(text string) (line int) {
	if at := falseSpace.FindStringIndex(text); at != nil {
		return 1 + strings.Count(text[:at[0]], "\n")
	}
	return 0
}
