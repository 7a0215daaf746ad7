package archtest

import (
	"go/ast"
	"regexp"
	"strings"
	"testing"
)

var adviceToStartOver = regexp.MustCompile(`(?i)\b(an empty|another|a new|a fresh) (data )?(folder|volume)|(start with|format) an empty one|move (it|the [a-z ]*folder.*) away|(delete|wipe|empty) (the|this|its) (data )?folder`)

// A data folder may have the only copy of the data, so a message must name the id or setting that fits the folder.
func TestNoMessageAdvisesAnEmptyFolder(t *testing.T) {
	for _, p := range product(t) {
		for n := range p.nodes(t) {
			text, isLiteral := n.(*ast.BasicLit)
			if isLiteral && adviceToStartOver.MatchString(text.Value) && !strings.Contains(text.Value, "a new data folder from a backup") {
				t.Errorf("%s: %s", p.ImportPath, text.Value)
			}
		}
	}
}
