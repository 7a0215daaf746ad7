package archtest

import (
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// maxFolders keeps packages grouped by subject. A new package usually belongs below an existing folder.
var maxFolders = map[string]int{"internal": 12, "cmd/internal": 8, "test": 10}

var (
	mayImport     = regexp.MustCompile(`Of the other folders in \S+, it may import ([^.]+)\.`)
	listSeparator = regexp.MustCompile(`, | and `)
)

func TestFoldersSayWhatTheyImport(t *testing.T) {
	for parent, limit := range maxFolders {
		folders, err := os.ReadDir(filepath.Join(repository, parent))
		if err != nil {
			t.Fatal(err)
		}
		if len(folders) > limit {
			t.Errorf("%s has %d folders, but may have %d: put the new package below the folder for its subject", parent, len(folders), limit)
		}
		for _, folder := range folders {
			if folder.Name() == "testdata" { // Go ignores it
				continue
			}
			doc := filepath.Join(parent, folder.Name(), "doc.go")
			if allowed, used := allowedFolders(t, doc), importedFolders(t, parent, folder.Name()); !slices.Equal(allowed, used) {
				t.Errorf("%s allows the folders %q, but its packages import %q", doc, allowed, used)
			}
		}
	}
}

// allowedFolders returns the sorted folders that a package comment allows.
func allowedFolders(t *testing.T, doc string) []string {
	file, err := parser.ParseFile(token.NewFileSet(), filepath.Join(repository, doc), nil, parser.ParseComments)
	if err != nil {
		t.Fatal(err)
	}
	match := mayImport.FindStringSubmatch(strings.Join(strings.Fields(file.Doc.Text()), " "))
	if match == nil {
		t.Fatalf("%s lacks a sentence like %s", doc, mayImport)
	}
	if match[1] == "none" {
		return nil
	}
	return slices.Sorted(slices.Values(listSeparator.Split(match[1], -1)))
}

// importedFolders returns the sorted other folders in parent that the files of a folder import, with any build tags.
// The files of tests count only in test.
func importedFolders(t *testing.T, parent, folder string) []string {
	imported := map[string]bool{}
	err := filepath.WalkDir(filepath.Join(repository, parent, folder), func(path string, _ fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(path) != ".go" || parent != "test" && strings.HasSuffix(path, "_test.go") {
			return err
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.ImportsOnly)
		if err != nil {
			return err
		}
		for _, i := range file.Imports {
			rest, isInParent := strings.CutPrefix(strings.Trim(i.Path.Value, `"`), module+parent+"/")
			if other, _, _ := strings.Cut(rest, "/"); isInParent && other != folder {
				imported[other] = true
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return slices.Sorted(maps.Keys(imported))
}
