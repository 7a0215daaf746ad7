package main

import (
	"fmt"
	"go/types"
	"maps"
	"slices"
	"strings"
)

// added prints the exported names that none of some recordings has.
func added(files []string, public []*types.Package) error {
	names := namesOf(public)
	for _, file := range files {
		released, err := read(file)
		if err != nil {
			return err
		}
		for name := range namesOf(released) {
			delete(names, name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(names)) {
		fmt.Println(name)
	}
	return nil
}

// namesOf returns the exported names of packages, with the fields and methods of their types. It leaves out the generated
// code of the admin API, whose promises are its protos.
func namesOf(packages []*types.Package) map[string]bool {
	names := map[string]bool{}
	for _, p := range packages {
		for _, name := range p.Scope().Names() {
			o := p.Scope().Lookup(name)
			if !o.Exported() || p.Name() == "adminpb" {
				continue
			}
			name = strings.TrimPrefix(p.Path(), module) + "." + name
			names[name] = true
			for _, m := range membersOf(o) {
				if m.Exported() {
					names[name+"."+m.Name()] = true
				}
			}
		}
	}
	return names
}

func membersOf(o types.Object) (members []types.Object) {
	if _, isType := o.(*types.TypeName); !isType {
		return nil
	}
	if named, is := types.Unalias(o.Type()).(*types.Named); is {
		for m := range named.Methods() {
			members = append(members, m)
		}
	}
	switch t := o.Type().Underlying().(type) {
	case *types.Struct:
		for f := range t.Fields() {
			members = append(members, f)
		}
	case *types.Interface:
		for m := range t.Methods() {
			members = append(members, m)
		}
	}
	return members
}
