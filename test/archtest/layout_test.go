package archtest

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// layers lists the top-level folders from top to bottom.
var layers = []string{"test", "packaging", "cmd", "client", "api", "coordinator", "metadataversion", "storage", "groupmeta", "txnlog", "internal"}

func TestImportsPointDown(t *testing.T) {
	layer := func(path string) int {
		return slices.IndexFunc(layers, func(folder string) bool { return strings.HasPrefix(path+"/", module+folder+"/") })
	}
	for _, p := range list(t) {
		if layer(p.ImportPath) < 0 {
			t.Errorf("%s is in no layer: add its folder to layers", p.ImportPath)
		}
		for _, i := range p.Imports {
			if strings.HasPrefix(i, module) && layer(i) < layer(p.ImportPath) {
				t.Errorf("%s imports %s, which is in a higher layer", p.ImportPath, i)
			}
		}
	}
}

// maxFiles is the most source files that a folder may have, without tests and generated files.
const maxFiles = 30

// TestPackagesAreSmall counts the files for all platforms and build tags.
func TestPackagesAreSmall(t *testing.T) {
	for _, p := range list(t) {
		n := 0
		for _, name := range slices.Concat(p.GoFiles, p.IgnoredGoFiles) {
			f, err := parser.ParseFile(token.NewFileSet(), filepath.Join(p.Dir, name), nil, parser.PackageClauseOnly|parser.ParseComments)
			if err != nil {
				t.Fatal(err)
			}
			if !strings.HasSuffix(name, "_test.go") && !ast.IsGenerated(f) {
				n++
			}
		}
		if n > maxFiles {
			t.Errorf("%s has %d source files, and the limit is %d: move a part with its own job to another package", p.ImportPath, n, maxFiles)
		}
	}
}
