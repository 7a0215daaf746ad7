package compat

import (
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"

	_ "github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

// goapi runs that command for this module, and returns its output.
func goapi(t *testing.T, verb, file string) string {
	module, err := filepath.Abs("../..")
	rig.Check(t, err)
	// go test repeats a cached test only if the test itself has looked at a file that changed.
	rig.Check(t, filepath.WalkDir(module, func(_ string, entry fs.DirEntry, err error) error {
		if err == nil && entry.IsDir() && entry.Name() == ".git" {
			return fs.SkipDir
		}
		return err
	}))
	cmd := exec.CommandContext(t.Context(), "go", "run", "-C", "testdata/goapi", ".", verb, file, module)
	cmd.Stderr = t.Output()
	out, err := cmd.Output()
	rig.Check(t, err)
	return string(out)
}

func TestReleasedGoNames(t *testing.T) {
	t.Parallel()
	const unreleased = "testdata/unreleased.txt"
	if *record != "" {
		eachRelease(t, "go-api.gz", func(t *testing.T, file string) { goapi(t, "record", file) }, nil)
		rig.Check(t, os.WriteFile(unreleased, nil, 0o644))
	}

	content, err := os.ReadFile(unreleased)
	rig.Check(t, err)
	listed, added := strings.Fields(string(content)), strings.Fields(goapi(t, "check", "../releases/*/go-api.gz"))
	for _, name := range added {
		if !slices.Contains(listed, name) {
			t.Errorf("the next release would promise %s forever: hide it, or add it to %s", name, unreleased)
		}
	}
	for _, name := range listed {
		if !slices.Contains(added, name) {
			t.Errorf("%s is no new exported name: remove it from %s", name, unreleased)
		}
	}
}

func TestReleasedProtos(t *testing.T) {
	t.Parallel()
	var lines []string
	protoregistry.GlobalFiles.RangeFiles(func(d protoreflect.FileDescriptor) bool {
		file := protodesc.ToFileDescriptorProto(d)
		if !strings.HasPrefix(file.GetPackage(), "kcoord") {
			return true
		}
		for _, s := range file.Service {
			for _, m := range s.Method {
				lines = append(lines, fmt.Sprintf("rpc %s.%s/%s %s stream=%t returns %s stream=%t", file.GetPackage(), s.GetName(), m.GetName(),
					m.GetInputType(), m.GetClientStreaming(), m.GetOutputType(), m.GetServerStreaming()))
			}
		}
		lines = append(lines, describeTypes(file.GetPackage(), file.MessageType, file.EnumType)...)
		return true
	})
	expectPromises(t, "protos.txt", lines)
}

func describeTypes(scope string, messages []*descriptorpb.DescriptorProto, enums []*descriptorpb.EnumDescriptorProto) (lines []string) {
	for _, e := range enums {
		for _, v := range e.Value {
			lines = append(lines, fmt.Sprintf("enum %s.%s.%s = %d", scope, e.GetName(), v.GetName(), v.GetNumber()))
		}
	}
	for _, m := range messages {
		name := scope + "." + m.GetName()
		for _, f := range m.Field {
			line := fmt.Sprintf("field %s.%s = %d %s %s%s json=%s", name, f.GetName(), f.GetNumber(), f.GetLabel(), f.GetType(), f.GetTypeName(), f.GetJsonName())
			if f.OneofIndex != nil {
				line += " oneof=" + m.OneofDecl[f.GetOneofIndex()].GetName()
			}
			lines = append(lines, line)
		}
		lines = append(lines, describeTypes(name, m.NestedType, m.EnumType)...)
	}
	return lines
}
