package web

import (
	"context"
	"html"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"path"
	"regexp"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/kcoord/kcoord/api/admin"
	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/cmd/internal/health"
	"github.com/kcoord/kcoord/cmd/internal/server/httpaccess"
)

// answer is the fake of one method of the admin API.
type answer func(ctx context.Context, req any) (proto.Message, error)

func with(resp proto.Message) answer {
	return func(context.Context, any) (proto.Message, error) { return resp, nil }
}

func failure(code codes.Code, message string) answer {
	return func(context.Context, any) (proto.Message, error) { return nil, status.Error(code, message) }
}

func never(ctx context.Context, _ any) (proto.Message, error) {
	<-ctx.Done()
	return nil, status.FromContextError(ctx.Err()).Err()
}

// harness is a page in front of fake answers. A real admin.Server authenticates each call.
type harness struct {
	t           *testing.T
	mux         *http.ServeMux
	guard       grpc.ClientConnInterface
	answers     map[string]answer // by the name of the method; other methods have empty responses
	health      string
	brokerError string
	watchesOnly bool
	condition   *adminpb.NodeCondition // is added to the node's condition
}

var onLoopback = httpaccess.Access{Address: netip.MustParseAddrPort("127.0.0.1:9094"), Host: "127.0.0.1"}

func newHarness(t *testing.T, a httpaccess.Access) *harness {
	server := admin.New(admin.Options{Access: a.Access, Node: &adminpb.DescribeNodeResponse{Advertised: "secret-host:9092", NodeId: new(int32(2))}})
	h := &harness{t: t, mux: http.NewServeMux(), guard: server.InProcess(), answers: map[string]answer{
		"DescribeQuorum": failure(codes.FailedPrecondition, "alone"),
		"SurveyGroups":   with(&adminpb.SurveyGroupsResponse{Attention: &adminpb.GroupFindings{}}),
	}}
	page := New(Options{Admin: h, Access: a, Status: health.Reader{API: cli.NewAPI(trusted{h})}.Read, Health: func() string { return h.health }})
	page.Register(h.mux)
	t.Cleanup(func() { page.Close(); server.Drain(context.Background()) })
	return h
}

// trusted is the connection of the server's own calls, which need no credentials.
type trusted struct{ *harness }

func (h trusted) Invoke(ctx context.Context, method string, req, resp any, _ ...grpc.CallOption) error {
	if node, ok := resp.(*adminpb.DescribeNodeResponse); ok {
		node.WatchesOnly = h.watchesOnly
		node.Condition = &adminpb.NodeCondition{Problem: h.health, BrokersUnknown: h.brokerError, CheckCommand: "kcoord check --config a.yaml"}
		proto.Merge(node.Condition, h.condition)
		return nil
	}
	return h.answer(ctx, method, req, resp)
}

func (h *harness) Invoke(ctx context.Context, method string, req, resp any, _ ...grpc.CallOption) error {
	if method == adminpb.Node_DescribeNode_FullMethodName {
		err := h.guard.Invoke(ctx, method, req, resp)
		resp.(*adminpb.DescribeNodeResponse).WatchesOnly = h.watchesOnly
		return err
	}
	if err := h.guard.Invoke(ctx, adminpb.Node_DescribeNode_FullMethodName, &adminpb.DescribeNodeRequest{}, &adminpb.DescribeNodeResponse{}); err != nil {
		return err
	}
	return h.answer(ctx, method, req, resp)
}

func (h *harness) answer(ctx context.Context, method string, req, resp any) error {
	if _, err := proto.Marshal(req.(proto.Message)); err != nil {
		return err
	}
	answer := h.answers[path.Base(method)]
	if answer == nil {
		return nil
	}
	m, err := answer(ctx, req)
	if err == nil {
		proto.Merge(resp.(proto.Message), m)
	}
	return err
}

// NewStream returns a stream that calls the method's answer for each response.
func (h *harness) NewStream(ctx context.Context, _ *grpc.StreamDesc, method string, _ ...grpc.CallOption) (grpc.ClientStream, error) {
	return &fakeStream{receive: func(req, resp any) error { return h.Invoke(ctx, method, req, resp) }}, nil
}

type fakeStream struct {
	grpc.ClientStream
	req     any
	receive func(req, resp any) error
}

func (s *fakeStream) SendMsg(req any) error  { s.req = req; return nil }
func (s *fakeStream) CloseSend() error       { return nil }
func (s *fakeStream) RecvMsg(resp any) error { return s.receive(s.req, resp) }

// request returns a request from a browser on the same machine. No socket is involved.
func request(target string) *http.Request {
	r := httptest.NewRequest(http.MethodGet, target, nil)
	r.Host, r.RemoteAddr = "localhost:9095", "127.0.0.1:50000"
	return r
}

type response struct {
	t      *testing.T
	status int
	header http.Header
	html   string
}

func (h *harness) serve(r *http.Request) response {
	w := httptest.NewRecorder()
	h.mux.ServeHTTP(w, r)
	body, _ := io.ReadAll(w.Body)
	return response{h.t, w.Code, w.Header(), string(body)}
}

func (h *harness) get(target string) response { return h.serve(request(target)) }

var (
	inlineTag = regexp.MustCompile(`</?(a|bdi|span|strong|code|time|wbr)\b[^>]*>`)
	anyTag    = regexp.MustCompile(`<[^>]*>`)
)

// text returns what a visitor reads, with single spaces.
func (r response) text() string {
	return strings.Join(strings.Fields(html.UnescapeString(anyTag.ReplaceAllString(inlineTag.ReplaceAllString(r.html, ""), " "))), " ")
}

// expect checks the status, and that the text contains some phrases. With "!" in front, a phrase must be absent.
func (r response) expect(status int, phrases ...string) {
	r.t.Helper()
	text := r.text()
	if r.status != status {
		r.t.Errorf("status %d, want %d: %s", r.status, status, text)
	}
	for _, p := range phrases {
		if phrase, isUnwanted := strings.CutPrefix(p, "!"); strings.Contains(text, phrase) == isUnwanted {
			r.t.Errorf("want %q in: %s", p, text)
		}
	}
}
