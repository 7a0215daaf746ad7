package archtest

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"slices"
	"testing"
)

// hiddenStatement returns the statement in the head of an if or a switch, if the condition does not test its result.
// Readers overlook such a statement. A declaration is fine, because the head limits its scope.
func hiddenStatement(n ast.Node) ast.Stmt {
	head, conditions := splitHead(n)
	isTested := func(result ast.Expr) bool { return mentions(conditions, result) }
	switch s := head.(type) {
	case *ast.IncDecStmt:
		if isTested(s.X) {
			return nil
		}
	case *ast.AssignStmt:
		untested := slices.DeleteFunc(slices.Clone(s.Lhs), isTested)
		isTestedCall := len(s.Rhs) == 1 && len(untested) < len(s.Lhs)
		if s.Tok == token.DEFINE || len(untested) == 0 || isTestedCall {
			return nil
		}
	}
	return head
}

func splitHead(n ast.Node) (head ast.Stmt, conditions []ast.Node) {
	switch n := n.(type) {
	case *ast.IfStmt:
		return n.Init, []ast.Node{n.Cond}
	case *ast.TypeSwitchStmt:
		return n.Init, []ast.Node{n.Assign}
	case *ast.SwitchStmt:
		if n.Tag != nil {
			return n.Init, []ast.Node{n.Tag}
		}
		for _, clause := range n.Body.List {
			for _, condition := range clause.(*ast.CaseClause).List {
				conditions = append(conditions, condition)
			}
		}
		return n.Init, conditions
	}
	return nil, nil
}

func mentions(conditions []ast.Node, wanted ast.Expr) bool {
	for _, condition := range conditions {
		for n := range ast.Preorder(condition) {
			if e, isExpr := n.(ast.Expr); isExpr && types.ExprString(e) == types.ExprString(wanted) {
				return true
			}
		}
	}
	return false
}

func TestNoStatementHidesInACondition(t *testing.T) {
	for _, p := range list(t) {
		names, err := filepath.Glob(filepath.Join(p.Dir, "*.go")) // also tests, and files for other platforms
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range names {
			positions := token.NewFileSet()
			file, err := parser.ParseFile(positions, name, nil, parser.SkipObjectResolution)
			if err != nil {
				t.Fatal(err)
			}
			for n := range ast.Preorder(file) {
				if s := hiddenStatement(n); s != nil {
					t.Errorf("%s: the condition does not test this statement: give it its own line", positions.Position(s.Pos()))
				}
			}
		}
	}
}

func TestHiddenStatementsAreFound(t *testing.T) {
	for source, isHidden := range map[string]bool{
		"if s.failure = nil; failure != nil {}": true,
		"if delete(m, k); len(m) == 0 {}":       true,
		"if a, b = 1, f(); b {}":                true,
		"switch n++; { case done: }":            true,
		"if done {}":                            false,
		"if n, err = f(); err != nil {}":        false,
		"if n := f(); done { g(n) }":            false,
		"switch n++; { case n > 1: }":           false,
	} {
		function, err := parser.ParseExpr("func() {" + source + "}")
		if err != nil {
			t.Fatal(err)
		}
		if got := hiddenStatement(function.(*ast.FuncLit).Body.List[0]) != nil; got != isHidden {
			t.Errorf("%s: hidden is %v, want %v", source, got, isHidden)
		}
	}
}
