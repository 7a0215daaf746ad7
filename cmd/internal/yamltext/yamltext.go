// Package yamltext puts text with any characters into the YAML and JSON output of commands.
package yamltext

import (
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
)

// Node returns a node with a string. If the string contains characters that table.JSON escapes, it must be in
// quotes.
func Node(s string) *yaml.Node {
	n := &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: s}
	if strings.ContainsFunc(s, func(r rune) bool { return !strconv.IsPrint(r) }) {
		n.Style = yaml.DoubleQuotedStyle
	}
	return n
}
