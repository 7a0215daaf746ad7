package admin

import (
	"bytes"
	"context"
	"encoding/json"
	"regexp"
	"slices"
	"strings"
	"testing"

	"google.golang.org/grpc"
	reflection "google.golang.org/grpc/reflection/grpc_reflection_v1"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"
)

// reflectionClient calls the API with JSON. It gets all message types by reflection, like grpcurl.
type reflectionClient struct {
	t     *testing.T
	conn  *grpc.ClientConn
	files *protoregistry.Files
}

func newReflectionClient(t *testing.T, conn *grpc.ClientConn) *reflectionClient {
	t.Helper()
	s := &reflectionClient{t, conn, &protoregistry.Files{}}
	stream, err := reflection.NewServerReflectionClient(conn).ServerReflectionInfo(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	// Each service stands for the proto file that defines it. A file must come after the files that it imports.
	for _, service := range []string{"Offsets", "Lags", "History", "Transactions"} {
		ask := &reflection.ServerReflectionRequest_FileContainingSymbol{FileContainingSymbol: "kcoord.admin.v1." + service}
		if err := stream.Send(&reflection.ServerReflectionRequest{MessageRequest: ask}); err != nil {
			t.Fatal(err)
		}
		resp, err := stream.Recv()
		if err != nil {
			t.Fatal(err)
		}
		for _, raw := range resp.GetFileDescriptorResponse().GetFileDescriptorProto() {
			var fd descriptorpb.FileDescriptorProto
			if err := proto.Unmarshal(raw, &fd); err != nil {
				t.Fatal(err)
			}
			if _, err := s.files.FindFileByPath(fd.GetName()); err == nil {
				continue
			}
			file, err := protodesc.NewFile(&fd, s.files)
			if err == nil {
				err = s.files.RegisterFile(file)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
	}
	if err := stream.CloseSend(); err != nil {
		t.Fatal(err)
	}
	return s
}

func (s *reflectionClient) method(name string) protoreflect.MethodDescriptor {
	service, method, _ := strings.Cut(name, "/")
	d, err := s.files.FindDescriptorByName(protoreflect.FullName("kcoord.admin.v1." + service))
	if err != nil {
		s.t.Fatal(err)
	}
	return d.(protoreflect.ServiceDescriptor).Methods().ByName(protoreflect.Name(method))
}

func (s *reflectionClient) request(m protoreflect.MethodDescriptor, text string) *dynamicpb.Message {
	req := dynamicpb.NewMessage(m.Input())
	if err := protojson.Unmarshal([]byte(text), req); err != nil {
		s.t.Fatalf("%s: %v", text, err)
	}
	return req
}

// try calls a method, such as "Groups/ListGroups", with a request in JSON.
func (s *reflectionClient) try(name, text string) (string, error) {
	s.t.Helper()
	m := s.method(name)
	resp := dynamicpb.NewMessage(m.Output())
	err := s.conn.Invoke(s.t.Context(), "/kcoord.admin.v1."+name, s.request(m, text), resp)
	return toJSON(s.t, resp), err
}

func (s *reflectionClient) call(name, text string) string {
	s.t.Helper()
	resp, err := s.try(name, text)
	if err != nil {
		s.t.Fatalf("%s %s: %v", name, text, err)
	}
	return lagSeconds.ReplaceAllString(resp, "")
}

// lagSeconds matches a field that changes with the clock.
var lagSeconds = regexp.MustCompile(`,"lag_seconds":[\d.]+`)

// mustFail makes a call that must fail. It returns the status, and its details as JSON.
func (s *reflectionClient) mustFail(name, text string) (st *status.Status, details string) {
	s.t.Helper()
	resp, err := s.try(name, text)
	st = status.Convert(err)
	if err == nil {
		s.t.Fatalf("%s %s: %s", name, text, resp)
	}
	for _, d := range st.Proto().GetDetails() {
		desc, err := s.files.FindDescriptorByName(d.MessageName())
		if err != nil {
			s.t.Fatal(err)
		}
		msg := dynamicpb.NewMessage(desc.(protoreflect.MessageDescriptor))
		if err := proto.Unmarshal(d.GetValue(), msg); err != nil {
			s.t.Fatal(err)
		}
		details += string(d.MessageName().Name()) + toJSON(s.t, msg)
	}
	return st, details
}

// watch starts WatchGroup and returns a function that reads the next message.
func (s *reflectionClient) watch(ctx context.Context, text string) func() (string, error) {
	s.t.Helper()
	m := s.method("Groups/WatchGroup")
	stream, err := s.conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true}, "/kcoord.admin.v1.Groups/WatchGroup")
	if err == nil {
		err = stream.SendMsg(s.request(m, text))
	}
	if err == nil {
		err = stream.CloseSend()
	}
	if err != nil {
		s.t.Fatal(err)
	}
	return func() (string, error) {
		resp := dynamicpb.NewMessage(m.Output())
		if err := stream.RecvMsg(resp); err != nil {
			return "", err
		}
		return toJSON(s.t, resp), nil
	}
}

// toJSON returns a message without spaces, because protojson inserts spaces at random.
func toJSON(t *testing.T, m proto.Message) string {
	raw, err := protojson.MarshalOptions{UseProtoNames: true}.Marshal(m)
	if err != nil {
		t.Fatal(err)
	}
	var b bytes.Buffer
	if err := json.Compact(&b, raw); err != nil {
		t.Fatal(err)
	}
	return b.String()
}

func TestReflectionListsAllMethods(t *testing.T) {
	s := newReflectionClient(t, dial(t, New(Options{Coordinator: failingCoordinator{}})))
	for name, methods := range map[string][]string{
		"Node":    {"DescribeNode"},
		"Groups":  {"ListGroups", "DescribeGroups", "DeleteGroup", "WatchGroup", "ListQuarantined"},
		"Offsets": {"ListOffsets", "PlanOffsets", "ApplyOffsets", "CheckOffsets"},
		"Transactions": {
			"ListTransactions", "DescribeTransactions", "PlanAbort", "ApplyAbort", "PlanCommit", "ApplyCommit", "PlanRetirement", "ApplyRetirement", "ListInDoubt", "CommitHanging", "FindHanging", "ExplainTransaction", "ListQuarantinedTransactions", "SendOffsetsToTransaction",
		},
	} {
		d, err := s.files.FindDescriptorByName(protoreflect.FullName("kcoord.admin.v1." + name))
		if err != nil {
			t.Fatal(err)
		}
		ms := d.(protoreflect.ServiceDescriptor).Methods()
		var got []string
		for i := range ms.Len() {
			got = append(got, string(ms.Get(i).Name()))
		}
		if !slices.Equal(got, methods) {
			t.Errorf("%s: %v", name, got)
		}
	}
}
