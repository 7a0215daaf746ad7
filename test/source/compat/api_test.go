package compat

import (
	"fmt"
	"strings"
	"testing"

	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"

	_ "github.com/kcoord/kcoord/api/admin/adminpb"
)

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
