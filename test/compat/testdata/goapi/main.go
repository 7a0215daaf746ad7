// Command goapi records the exported Go names of a module, or compares them with a recording.
//
//	goapi record FILE MODULE-FOLDER [PATTERN...]
//	goapi check  GLOB MODULE-FOLDER
//
// check fails if the module breaks one of the recordings. It also prints the names that none of them has.
//
// goapi uses apidiff as a library, because the apidiff command records local paths and cannot leave out packages. It has
// its own module to keep tools out of kcoord's go.mod.
package main

import (
	"bytes"
	"compress/gzip"
	"encoding/gob"
	"errors"
	"fmt"
	"go/token"
	"go/types"
	"log"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/exp/apidiff"
	"golang.org/x/tools/go/gcexportdata"
	"golang.org/x/tools/go/packages"
)

const module = "github.com/kcoord/kcoord/"

var (
	privatePackage = regexp.MustCompile(`/internal(/|$)|^` + module + `test/`)
	// A new RPC adds a method to the interfaces that gRPC generates.
	newRPC = regexp.MustCompile(`/adminpb: \w+(Client|Server)\.\w+: added$`)
)

func main() {
	log.SetFlags(0)
	verbs := map[string]func(string, []*types.Package) error{"record": record, "check": check}
	if len(os.Args) < 4 || verbs[os.Args[1]] == nil {
		log.Fatal("usage: goapi record|check FILE MODULE-FOLDER [PATTERN...]")
	}
	public, err := load(os.Args[3], os.Args[4:])
	if err == nil {
		err = verbs[os.Args[1]](os.Args[2], public)
	}
	if err != nil {
		log.Fatal(err)
	}
}

// load returns the packages that applications may import. It compiles only these.
func load(dir string, patterns []string) ([]*types.Package, error) {
	if len(patterns) == 0 {
		patterns = []string{"./..."}
	}
	all, err := packages.Load(&packages.Config{Dir: dir, Mode: packages.NeedName | packages.NeedFiles}, patterns...)
	if err != nil {
		return nil, err
	}
	var paths []string
	for _, p := range all {
		if p.Name != "main" && len(p.GoFiles) > 0 && !privatePackage.MatchString(p.PkgPath) {
			paths = append(paths, p.PkgPath)
		}
	}
	if all, err = packages.Load(&packages.Config{Dir: dir, Mode: packages.NeedName | packages.NeedTypes}, paths...); err != nil {
		return nil, err
	}
	if packages.PrintErrors(all) > 0 {
		return nil, errors.New("the module does not compile")
	}
	var public []*types.Package
	for _, p := range all {
		public = append(public, p.Types)
	}
	return public, nil
}

// export is one package of a recording.
type export struct {
	Path string
	Data []byte
}

func record(file string, public []*types.Package) error {
	var released []export
	withoutPaths := token.NewFileSet()
	for _, p := range public {
		for _, used := range append(p.Imports(), p) {
			dropPrivateFields(used)
		}
		var data bytes.Buffer
		if err := gcexportdata.Write(&data, withoutPaths, p); err != nil {
			return err
		}
		released = append(released, export{p.Path(), data.Bytes()})
	}
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	if err := errors.Join(gob.NewEncoder(w).Encode(released), w.Close()); err != nil {
		return err
	}
	return os.WriteFile(file, b.Bytes(), 0o644)
}

// dropPrivateFields keeps a recording small. Otherwise it would contain the private types of pebble and gRPC.
func dropPrivateFields(p *types.Package) {
	for _, name := range p.Scope().Names() {
		named, ok := p.Scope().Lookup(name).Type().(*types.Named)
		if !ok || named.TypeParams() != nil {
			continue
		}
		if s, ok := named.Underlying().(*types.Struct); ok {
			fields := slices.DeleteFunc(slices.Collect(s.Fields()), func(f *types.Var) bool { return !f.Exported() && !f.Embedded() })
			if !types.Comparable(s) { // it must stay so, because apidiff reports structs that stop being comparable
				fields = append(fields, types.NewField(token.NoPos, p, "_", types.NewSlice(types.Typ[types.Int]), false))
			}
			named.SetUnderlying(types.NewStruct(fields, nil))
		}
	}
}

// read returns the packages of a recording.
func read(file string) (released []*types.Package, _ error) {
	b, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	r, err := gzip.NewReader(bytes.NewReader(b))
	if err != nil {
		return nil, err
	}
	var exports []export
	if err := gob.NewDecoder(r).Decode(&exports); err != nil {
		return nil, err
	}
	for _, e := range exports {
		p, err := gcexportdata.Read(bytes.NewReader(e.Data), token.NewFileSet(), map[string]*types.Package{}, e.Path)
		if err != nil {
			return nil, err
		}
		released = append(released, p)
	}
	return released, nil
}

func check(glob string, public []*types.Package) error {
	files, _ := filepath.Glob(glob)
	if len(files) == 0 {
		return fmt.Errorf("no recording matches %s", glob)
	}
	failures := []error{added(files, public)}
	for _, file := range files {
		if err := checkRelease(file, public); err != nil {
			failures = append(failures, fmt.Errorf("%s:\n%w", file, err))
		}
	}
	return errors.Join(failures...)
}

func checkRelease(file string, public []*types.Package) error {
	released, err := read(file)
	if err != nil {
		return err
	}
	var breaks []error
	for _, old := range released {
		i := slices.IndexFunc(public, func(p *types.Package) bool { return p.Path() == old.Path() })
		if i < 0 {
			breaks = append(breaks, fmt.Errorf("%s: removed", old.Path()))
			continue
		}
		for _, c := range changes(old, public[i]) {
			line := old.Path() + ": " + strings.ReplaceAll(c.Message, "."+old.Path()+".", ": ") // for methods of internal types
			if !c.Compatible && !newRPC.MatchString(line) {
				breaks = append(breaks, errors.New(line))
			}
		}
	}
	return errors.Join(breaks...)
}

// changes compares two versions of a package. apidiff compares a type of another package only by its path and name. So
// two kinds of types count as members of the package during the comparison:
//
//   - Types of internal packages. Applications can use their fields and methods, but not their names.
//   - Types that have moved and left an alias.
func changes(old, current *types.Package) []apidiff.Change {
	for _, p := range []*types.Package{old, current} {
		for _, t := range internalTypes(p, map[*types.Package]bool{}) {
			defer adopt(p, t.Obj().Pkg().Name()+"."+t.Obj().Name(), t)() // an unexported name, because the type may be renamed
		}
	}
	for _, name := range old.Scope().Names() {
		was, _ := old.Scope().Lookup(name).(*types.TypeName)
		alias, _ := current.Scope().Lookup(name).(*types.TypeName)
		if was == nil || was.IsAlias() || alias == nil || !alias.IsAlias() {
			continue
		}
		if moved, ok := types.Unalias(alias.Type()).(*types.Named); ok {
			defer adopt(current, name, moved)()
		}
	}
	return apidiff.Changes(old, current).Changes
}

// adopt makes a type a member of package p, and returns a function that undoes this.
func adopt(p *types.Package, name string, t *types.Named) (undo func()) {
	original := *t.Obj()
	*t.Obj() = *types.NewTypeName(token.NoPos, p, name, t)
	return func() { *t.Obj() = original }
}

// internalTypes returns the types of kcoord's internal packages that p imports, directly or indirectly.
func internalTypes(p *types.Package, seen map[*types.Package]bool) (found []*types.Named) {
	if seen[p] || !strings.HasPrefix(p.Path(), module) {
		return nil
	}
	seen[p] = true
	for _, imported := range p.Imports() {
		found = append(found, internalTypes(imported, seen)...)
	}
	if !privatePackage.MatchString(p.Path()) {
		return found
	}
	for _, name := range p.Scope().Names() {
		if t, ok := p.Scope().Lookup(name).(*types.TypeName); ok && !t.IsAlias() {
			found = append(found, t.Type().(*types.Named))
		}
	}
	return found
}
