package archtest

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"iter"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// txnEffects lists the types of coordinator/txn that have the method Entity, but are not requests.
var txnEffects = []string{"Look", "SendMarkers", "WantsProducerID"}

// TestTxnRequestsAreDispatched reads the source, because Go does not check that a type switch is complete. Each request
// needs a handler. A request that a Kafka API sends about one id also needs its own refusal: the default refusal is not
// the response that the API's handler expects. Package coordinator/group has its own test.
func TestTxnRequestsAreDispatched(t *testing.T) {
	var requests []string
	cases := map[string][]string{} // by the name of the function
	for n := range nodesOf(t, "coordinator/txn") {
		f, ok := n.(*ast.FuncDecl)
		if !ok {
			continue
		}
		cases[f.Name.Name] = append(cases[f.Name.Name], casesOf(f)...)
		if f.Recv == nil {
			continue
		}
		if receiver := types.ExprString(f.Recv.List[0].Type); f.Name.Name == "Entity" && !slices.Contains(txnEffects, receiver) {
			requests = append(requests, receiver)
		}
	}
	var fromKafka []string
	for n := range nodesOf(t, "api/kafka/internal/txns") {
		if literal, ok := n.(*ast.CompositeLit); ok && literal.Type != nil {
			if name, ok := strings.CutPrefix(types.ExprString(literal.Type), "txn."); ok && slices.Contains(requests, name) {
				fromKafka = append(fromKafka, name)
			}
		}
	}
	if len(fromKafka) == 0 {
		t.Fatal("found no requests")
	}
	for _, r := range requests {
		switch {
		case slices.Contains(cases["handleAll"], r):
		case !slices.Contains(cases["handle"], r):
			t.Errorf("txn.%s has no case in Machine.handle or Machine.handleAll", r)
		case slices.Contains(fromKafka, r) && !slices.Contains(cases["failure"], r):
			t.Errorf("txn.%s has no case in the function failure", r)
		}
	}
}

// nodesOf returns the syntax nodes of a package, without its tests.
func nodesOf(t *testing.T, path string) iter.Seq[ast.Node] {
	return listPattern(t, module+path)[0].nodes(t)
}

func (p pkg) nodes(t *testing.T) iter.Seq[ast.Node] {
	return func(yield func(ast.Node) bool) {
		for _, name := range p.GoFiles {
			f, err := parser.ParseFile(token.NewFileSet(), filepath.Join(p.Dir, name), nil, 0)
			if err != nil {
				t.Fatal(err)
			}
			for n := range ast.Preorder(f) {
				if !yield(n) {
					return
				}
			}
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
