package cli

import (
	"context"
	"errors"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/kcoord/kcoord/api/admin"
	"github.com/kcoord/kcoord/api/admin/adminpb"
)

// callsBeforePipeline is the number of calls after which a command opens a pipeline.
const callsBeforePipeline = 100

// pipeline is a connection that sends a command's many small calls through one stream of PipeCalls. Calls go alone until that
// stream is ready, and after it has ended. So a kcoord without PipeCalls works too. No call is sent twice.
type pipeline struct {
	grpc.ClientConnInterface
	ctx context.Context // of the stream, with the metadata of all calls

	calls        atomic.Int64
	requests     chan *adminpb.PipedRequest
	ready, ended chan struct{}
	err          error    // of the stream; set before ended is closed
	waiting      sync.Map // by id: a chan *adminpb.PipedResponse
}

// newPipeline returns a pipeline that ends with conn. An interrupt does not end it, because a command waits for its changes in flight.
func newPipeline(ctx context.Context, conn grpc.ClientConnInterface) *pipeline {
	return &pipeline{
		ClientConnInterface: conn, ctx: context.WithoutCancel(ctx),
		requests: make(chan *adminpb.PipedRequest), ready: make(chan struct{}), ended: make(chan struct{}),
	}
}

// Invoke implements grpc.ClientConnInterface.
func (p *pipeline) Invoke(ctx context.Context, method string, req, resp any, options ...grpc.CallOption) error {
	alone := func() error { return p.ClientConnInterface.Invoke(ctx, method, req, resp, options...) }
	if ctx.Err() != nil || !admin.MayPipe(method, proto.Size(req.(proto.Message))) {
		return alone()
	}
	id := p.calls.Add(1)
	if id == callsBeforePipeline {
		go p.run()
	}
	select {
	case <-p.ready:
	default:
		return alone()
	}
	encoded, err := proto.Marshal(req.(proto.Message))
	if err != nil {
		return alone() // fails with gRPC's own error
	}
	piped := &adminpb.PipedRequest{Id: id, Method: method, Request: encoded}
	if deadline, has := ctx.Deadline(); has {
		piped.TimeoutMs = max(time.Until(deadline).Milliseconds(), 1)
	}
	response := make(chan *adminpb.PipedResponse, 1)
	p.waiting.Store(id, response)
	defer p.waiting.Delete(id)
	select {
	case p.requests <- piped:
		return p.await(ctx, response, resp.(proto.Message))
	case <-p.ended:
		return alone()
	case <-ctx.Done():
		return status.FromContextError(ctx.Err()).Err()
	}
}

func (p *pipeline) await(ctx context.Context, response chan *adminpb.PipedResponse, resp proto.Message) error {
	var piped *adminpb.PipedResponse
	select {
	case piped = <-response:
	case <-p.ended:
		if len(response) == 0 {
			return p.err
		}
		piped = <-response
	case <-ctx.Done():
		return status.FromContextError(ctx.Err()).Err()
	}
	failure := status.New(codes.OK, "").Proto()
	if err := errors.Join(proto.Unmarshal(piped.GetError(), failure), proto.Unmarshal(piped.GetResponse(), resp)); err != nil {
		return status.Error(codes.Internal, err.Error())
	}
	return status.FromProto(failure).Err()
}

func (p *pipeline) run() {
	defer close(p.ended)
	stream, err := adminpb.NewPipelineClient(p.ClientConnInterface).PipeCalls(p.ctx)
	if err != nil {
		return
	}
	if _, err := stream.Recv(); err != nil {
		return
	}
	close(p.ready)
	go p.send(stream)
	for {
		resp, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			err = status.Error(codes.Unavailable, "kcoord has ended the stream before it responded")
		}
		if err != nil {
			p.err = err
			return
		}
		if response, isWaiting := p.waiting.LoadAndDelete(resp.GetId()); isWaiting {
			response.(chan *adminpb.PipedResponse) <- resp
		}
	}
}

// send has its own goroutine, because a frozen kcoord would block a caller beyond its time limit.
func (p *pipeline) send(stream adminpb.Pipeline_PipeCallsClient) {
	for {
		select {
		case req := <-p.requests:
			if stream.Send(req) != nil { // Recv gets the cause
				return
			}
		case <-p.ended:
			return
		}
	}
}
