package archtest

import (
	"slices"
	"strings"
	"testing"
)

// layers lists the top-level folders from top to bottom.
var layers = []string{"test", "examples", "packaging", "cmd", "api", "coordinator", "metadataversion", "storage", "groupmeta", "txnlog", "internal"}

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
