// Package inprocess calls gRPC services in the same process, without a socket.
package inprocess

import (
	"context"
	"io"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
)

// Conn is a client connection to the services that are registered with it. A handler gets the peer and the outgoing metadata from
// the caller's context. Each call has one request. Call options, headers and trailers are ignored.
type Conn map[string]func(grpc.ServerStream) error

// RegisterService registers the stream handlers of a service. Register all services before the first RPC.
func (c Conn) RegisterService(desc *grpc.ServiceDesc, service any) {
	for _, s := range desc.Streams {
		c["/"+desc.ServiceName+"/"+s.StreamName] = func(stream grpc.ServerStream) error { return s.Handler(service, stream) }
	}
}

// Invoke makes a call with one response. It returns when ctx ends, even if the handler still runs.
func (c Conn) Invoke(ctx context.Context, method string, req, resp any, _ ...grpc.CallOption) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := c.NewStream(ctx, nil, method)
	if err != nil {
		return err
	}
	if err := stream.SendMsg(req); err != nil {
		return err
	}
	return stream.RecvMsg(resp)
}

// NewStream begins a call. The handler starts when the request is sent.
func (c Conn) NewStream(ctx context.Context, _ *grpc.StreamDesc, method string, _ ...grpc.CallOption) (grpc.ClientStream, error) {
	handler := c[method]
	if handler == nil {
		return nil, status.Errorf(codes.Unimplemented, "unknown method %s", method)
	}
	sent, _ := metadata.FromOutgoingContext(ctx)
	// A handler that forwards the call must not pass on the caller's metadata, such as its token.
	ctx = metadata.NewOutgoingContext(metadata.NewIncomingContext(ctx, sent), nil)
	return clientSide{&call{ctx: ctx, handler: handler, responses: make(chan []byte)}}, nil
}

// call is a call in flight. It passes messages as encoded bytes, because a handler on a follower returns the leader's response in
// a different Go type than the caller expects.
type call struct {
	ctx       context.Context
	handler   func(grpc.ServerStream) error
	request   []byte
	responses chan []byte // closed when the handler has returned
	err       error       // the error that the handler has returned
}

func (c *call) Context() context.Context { return c.ctx }

func (c *call) ended() error { return status.FromContextError(c.ctx.Err()).Err() }

type clientSide struct{ *call }

func (clientSide) Header() (metadata.MD, error) { return nil, nil }
func (clientSide) Trailer() metadata.MD         { return nil }
func (clientSide) CloseSend() error             { return nil }

func (c clientSide) SendMsg(req any) (err error) {
	if c.request, err = proto.Marshal(req.(proto.Message)); err != nil {
		return status.Error(codes.InvalidArgument, err.Error())
	}
	go func() {
		defer close(c.responses)
		c.err = c.handler(serverSide(c))
	}()
	return nil
}

func (c clientSide) RecvMsg(resp any) error {
	select {
	case encoded, ok := <-c.responses:
		switch {
		case ok:
			return proto.Unmarshal(encoded, resp.(proto.Message))
		case c.err != nil:
			return c.err
		}
		return io.EOF
	case <-c.ctx.Done():
		return c.ended()
	}
}

type serverSide struct{ *call }

func (serverSide) SetHeader(metadata.MD) error  { return nil }
func (serverSide) SendHeader(metadata.MD) error { return nil }
func (serverSide) SetTrailer(metadata.MD)       {}

func (s serverSide) RecvMsg(req any) error { return proto.Unmarshal(s.request, req.(proto.Message)) }

func (s serverSide) SendMsg(resp any) error {
	encoded, err := proto.Marshal(resp.(proto.Message))
	if err != nil {
		return status.Error(codes.Internal, err.Error())
	}
	select {
	case s.responses <- encoded:
		return nil
	case <-s.ctx.Done():
		return s.ended()
	}
}
