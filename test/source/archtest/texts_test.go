package archtest

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"regexp"
	"slices"
	"testing"
)

var (
	eventText  = regexp.MustCompile(`\.(Detail|GetDetail\(\)|Phrase\(\)|Sentence\(\))$`)
	textSearch = regexp.MustCompile(`^(strings|slices)\.(Contains|Has|Index|Cut|Equal|Compare)|\.(Match|Find)String`)
)

// comparesEventText allows only the question whether there is a text to print.
func comparesEventText(n ast.Node) bool {
	isText := func(e ast.Expr) bool { return e != nil && eventText.MatchString(types.ExprString(e)) }
	switch n := n.(type) {
	case *ast.BinaryExpr:
		isComparison := n.Op == token.EQL || n.Op == token.NEQ
		return isComparison && (isText(n.X) || isText(n.Y)) && types.ExprString(n.Y) != `""`
	case *ast.SwitchStmt:
		return isText(n.Tag)
	case *ast.CaseClause:
		return slices.ContainsFunc(n.List, isText)
	case *ast.IndexExpr:
		return isText(n.Index)
	case *ast.CallExpr:
		return textSearch.MatchString(types.ExprString(n.Fun)) && slices.ContainsFunc(n.Args, isText)
	}
	return false
}

func TestNoDecisionReadsTheTextOfAnEvent(t *testing.T) {
	for _, p := range product(t) {
		if p.ImportPath == module+"internal/model/history" {
			continue
		}
		var function string
		for n := range p.nodes(t) {
			if f, is := n.(*ast.FuncDecl); is {
				function = f.Name.Name
			}
			if comparesEventText(n) {
				t.Errorf("%s: %s compares the text of an event: use its Origin or Verdict", p.ImportPath, function)
			}
		}
	}
}

func TestComparisonsOfTextsAreFound(t *testing.T) {
	for source, want := range map[string]bool{
		`_ = e.Detail == "undo"`:               true,
		`_ = text != history.Undone.Phrase()`:  true,
		`switch e.GetDetail() {}`:              true,
		`_ = repairs[e.Detail]`:                true,
		`strings.HasPrefix(e.Detail, "reset")`: true,
		`_ = e.GetDetail() != ""`:              false,
		`print("(" + e.Detail)`:                false,
	} {
		function, err := parser.ParseExpr("func() {" + source + "}")
		if err != nil {
			t.Fatal(err)
		}
		if got := slices.ContainsFunc(slices.Collect(ast.Preorder(function)), comparesEventText); got != want {
			t.Errorf("%s: got %t, want %t", source, got, want)
		}
	}
}
