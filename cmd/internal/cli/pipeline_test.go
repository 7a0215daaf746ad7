package cli

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kerr"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"

	"github.com/kcoord/kcoord/api/admin"
	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/coordinator/group"
)

// pickyGroups refuses the plans of groups that end with 7, and never answers for the group "stuck".
type pickyGroups struct {
	admin.Coordinator
	plans atomic.Int32
	stuck chan func(group.Response, error)
}

func (g *pickyGroups) Group(req group.Request, reply func(group.Response, error)) {
	g.plans.Add(1)
	switch id, _ := req.Entity(); {
	case id == "stuck":
		g.stuck <- reply
	case strings.HasSuffix(id, "7"):
		reply(group.OffsetsSet{Code: kerr.NonEmptyGroup.Code}, nil)
	default:
		reply(group.OffsetsSet{}, nil)
	}
}

// countingConn counts the calls that go alone.
type countingConn struct {
	*grpc.ClientConn
	isOld bool // kcoord lacks PipeCalls
	alone atomic.Int32
}

func (c *countingConn) Invoke(ctx context.Context, method string, req, resp any, options ...grpc.CallOption) error {
	c.alone.Add(1)
	return c.ClientConn.Invoke(ctx, method, req, resp, options...)
}

func (c *countingConn) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, options ...grpc.CallOption) (grpc.ClientStream, error) {
	if c.isOld {
		method += "Unknown"
	}
	return c.ClientConn.NewStream(ctx, desc, method, options...)
}

type pipelineWorld struct {
	groups pickyGroups
	conn   countingConn
	server *admin.Server
	api    API
}

// inPipelineWorld runs a test after the calls that open a pipeline. Their command has been interrupted.
func inPipelineWorld(t *testing.T, isOld bool, test func(*testing.T, *pipelineWorld)) {
	synctest.Test(t, func(t *testing.T) {
		w, l := &pipelineWorld{}, bufconn.Listen(1<<16)
		w.groups.stuck = make(chan func(group.Response, error), 1)
		w.server = admin.New(admin.Options{Coordinator: &w.groups})
		go func() { _ = w.server.Serve(l) }()
		defer w.server.Drain(t.Context())
		conn, err := grpc.NewClient("passthrough:///admin", grpc.WithTransportCredentials(insecure.NewCredentials()),
			grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return l.DialContext(ctx) }))
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		command, interrupt := context.WithCancel(t.Context())
		w.conn.ClientConn, w.conn.isOld, w.api = conn, isOld, NewAPI(newPipeline(command, &w.conn))
		for range callsBeforePipeline {
			if err := w.apply(t, "g"); err != nil {
				t.Fatal(err)
			}
		}
		synctest.Wait()
		interrupt()
		w.conn.alone.Store(0)
		w.groups.plans.Store(0)
		test(t, w)
	})
}

func (w *pipelineWorld) apply(t *testing.T, id string) error {
	return w.api.Apply(t.Context(), &adminpb.OffsetsPlan{Group: id})
}

func TestManyCallsShareOneStream(t *testing.T) {
	const groups = 200
	for isOld, wantAlone := range map[bool]int32{false: 0, true: groups} {
		inPipelineWorld(t, isOld, func(t *testing.T, w *pipelineWorld) {
			var calls sync.WaitGroup
			for i := range groups {
				calls.Go(func() {
					s := status.Convert(w.apply(t, fmt.Sprint(i)))
					isRefused := s.Code() == codes.FailedPrecondition && len(s.Details()) == 1 && strings.Contains(s.Message(), fmt.Sprintf(`"%d"`, i))
					if isRefused != (i%10 == 7) || !isRefused && s.Err() != nil {
						t.Errorf("group %d: %v", i, s.Err())
					}
				})
			}
			calls.Wait()
			if w.conn.alone.Load() != wantAlone || w.groups.plans.Load() != groups {
				t.Errorf("%d calls went alone, want %d; the groups got %d plans", w.conn.alone.Load(), wantAlone, w.groups.plans.Load())
			}
		})
	}
}

func TestUnansweredPipedCallHasAnOpenOutcome(t *testing.T) {
	inPipelineWorld(t, false, func(t *testing.T, w *pipelineWorld) {
		if err := w.apply(t, "stuck"); status.Code(err) != codes.DeadlineExceeded || w.apply(t, "g") != nil {
			t.Errorf("a stuck group has the error %v, or has stopped the next one", err)
		}
		(<-w.groups.stuck)(group.OffsetsSet{}, nil)

		result := make(chan error)
		go func() { result <- w.apply(t, "stuck") }()
		reply := <-w.groups.stuck
		w.server.Drain(t.Context())
		if err := <-result; !mayBeApplied(err) || w.conn.alone.Load() != 0 {
			t.Errorf("after a shutdown, the error is %v, and %d calls were repeated", err, w.conn.alone.Load())
		}
		reply(group.OffsetsSet{}, nil)
	})
}
