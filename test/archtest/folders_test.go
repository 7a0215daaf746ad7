package archtest

import (
	"go/parser"
	"go/token"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// maxFolders keeps packages grouped by subject. A new package usually belongs below an existing folder.
var maxFolders = map[string]int{"internal": 12, "cmd/internal": 8}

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

// importedFolders returns the sorted other folders in parent that the packages of a folder import.
func importedFolders(t *testing.T, parent, folder string) []string {
	imported := map[string]bool{}
	for _, p := range list(t) {
		if !matches([]string{parent + "/" + folder + "/..."}, p.ImportPath) {
			continue
		}
		for _, path := range p.Imports {
			rest, isInParent := strings.CutPrefix(path, module+parent+"/")
			if other, _, _ := strings.Cut(rest, "/"); isInParent && other != folder {
				imported[other] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(imported))
}
