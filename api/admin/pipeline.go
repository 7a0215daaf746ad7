package admin

import (
	"context"
	"errors"
	"io"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/api/admin/internal/inprocess"
)

const (
	pipedAtOnce     = 64
	maxPipedRequest = 8 << 10 // bytes
)

// MayPipe reports whether PipeCalls accepts a method with a request of some bytes.
func MayPipe(method string, size int) bool {
	return belongsTo(method, &adminpb.Offsets_ServiceDesc) && size <= maxPipedRequest
}

// pipeline passes each call of a stream to its guarded handler. So the call is authorized, logged and forwarded like any
// other, and a leader gets only ordinary calls.
type pipeline struct {
	adminpb.UnimplementedPipelineServer
	handlers *inprocess.Conn
	draining <-chan struct{}
}

// PipeCalls serves calls until the client stops sending. It answers those that it has begun, even if kcoord shuts down.
func (p *pipeline) PipeCalls(stream grpc.BidiStreamingServer[adminpb.PipedRequest, adminpb.PipedResponse]) error {
	if err := stream.Send(&adminpb.PipedResponse{}); err != nil {
		return err
	}
	var workers sync.WaitGroup
	defer workers.Wait()
	receiving, stop := context.WithCancelCause(stream.Context())
	defer stop(nil)
	requests := make(chan *adminpb.PipedRequest)
	go func() {
		for receiving.Err() == nil {
			req, err := stream.Recv()
			if err != nil {
				stop(err)
				return
			}
			select {
			case requests <- req:
			case <-receiving.Done():
			}
		}
	}()
	var sending sync.Mutex
	for range pipedAtOnce {
		workers.Go(func() {
			for {
				select {
				case req := <-requests:
					resp := p.serve(stream.Context(), req)
					sending.Lock()
					_ = stream.Send(resp) // an error ends the stream
					sending.Unlock()
				case <-receiving.Done():
					return
				}
			}
		})
	}
	if err := waitFor(context.Background(), p.draining, receiving.Done()); err != nil {
		return err
	}
	if err := context.Cause(receiving); !errors.Is(err, io.EOF) {
		return err
	}
	return nil
}

func (p *pipeline) serve(ctx context.Context, req *adminpb.PipedRequest) *adminpb.PipedResponse {
	if req.GetTimeoutMs() != 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Duration(req.GetTimeoutMs())*time.Millisecond)
		defer cancel()
	}
	call, handler := &pipedCall{ctx: ctx, request: req.GetRequest()}, (*p.handlers)[req.GetMethod()]
	var err error
	if handler == nil || !MayPipe(req.GetMethod(), len(req.GetRequest())) {
		err = status.Errorf(codes.InvalidArgument, "a pipeline carries only calls of the service Offsets with up to %d bytes: make this call alone", maxPipedRequest)
	} else if err = handler(call); err == nil {
		return &adminpb.PipedResponse{Id: req.GetId(), Response: call.response}
	}
	s, hasStatus := status.FromError(err)
	if !hasStatus {
		s = status.FromContextError(err)
	}
	failure := s.Proto()
	failure.Message = validText(failure.GetMessage())
	encoded, _ := proto.Marshal(failure) // only an invalid text could fail
	return &adminpb.PipedResponse{Id: req.GetId(), Error: encoded}
}

// pipedCall is the grpc.ServerStream of one call in a pipeline.
type pipedCall struct {
	ctx               context.Context
	request, response []byte
}

func (c *pipedCall) Context() context.Context   { return c.ctx }
func (*pipedCall) SetHeader(metadata.MD) error  { return nil }
func (*pipedCall) SendHeader(metadata.MD) error { return nil }
func (*pipedCall) SetTrailer(metadata.MD)       {}

func (c *pipedCall) RecvMsg(req any) error {
	if err := proto.Unmarshal(c.request, req.(proto.Message)); err != nil {
		return status.Error(codes.InvalidArgument, err.Error())
	}
	return nil
}

func (c *pipedCall) SendMsg(resp any) (err error) {
	const envelope = 32 // bytes
	if c.response, err = proto.Marshal(resp.(proto.Message)); err != nil {
		return status.Error(codes.Internal, err.Error())
	}
	if len(c.response) > MaxMessage-envelope { // it would end the stream
		return status.Errorf(codes.ResourceExhausted, "the response is larger than %d MiB: select fewer topics or partitions", MaxMessage>>20)
	}
	return nil
}
