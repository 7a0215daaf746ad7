package group

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// TestEveryRequestIsDispatched reads the source, because Go does not check that a type switch is complete. A request is
// a type with the method Entity, in this package or in a package below it.
func TestEveryRequestIsDispatched(t *testing.T) {
	here, _ := filepath.Glob("*.go")
	below, _ := filepath.Glob("*/*.go")
	var requests, dispatched []string
	for _, name := range slices.Concat(here, below) {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		for _, decl := range file.Decls {
			if f, ok := decl.(*ast.FuncDecl); ok && f.Recv != nil {
				switch f.Name.Name {
				case "Entity":
					requests = append(requests, types.ExprString(f.Recv.List[0].Type))
				case "Handle", "handleAll", "run":
					dispatched = append(dispatched, casesOf(f)...)
				}
			}
		}
	}
	if len(requests) == 0 {
		t.Fatal("found no requests")
	}
	for _, r := range requests {
		if !slices.Contains(dispatched, r) {
			t.Errorf("%s has no line in operation.run or Machine.handleAll", r)
		}
	}
}

func casesOf(f *ast.FuncDecl) (cases []string) {
	for n := range ast.Preorder(f) {
		if clause, ok := n.(*ast.CaseClause); ok {
			for _, e := range clause.List {
				cases = append(cases, types.ExprString(e))
			}
		}
	}
	return cases
}
