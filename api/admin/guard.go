package admin

import (
	"context"
	"errors"
	"path"

	"github.com/rs/zerolog"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/api/admin/internal/inprocess"
	"github.com/kcoord/kcoord/api/admin/internal/inspect"
	"github.com/kcoord/kcoord/api/audit"
	"github.com/kcoord/kcoord/api/internal/stacks"
	"github.com/kcoord/kcoord/internal/panics"
)

// guard registers services so that each call is authenticated and authorized before its request is read.
//
// gRPC's own hooks do not fit. A unary interceptor runs after up to MaxMessage bytes were received. If a tap handle
// refuses a call, gRPC keeps the call's timer until a deadline that the client chooses.
type guard struct {
	*grpc.Server
	inProcess    *inprocess.Conn // each service is registered here too; may be nil
	authenticate func(context.Context) (id identity, valid context.Context, err error)
	router       Router // nil if kcoord runs alone
	log          zerolog.Logger
	refusals     zerolog.Logger // sampled, because anyone can cause these lines
	watchesOnly  bool
}

// RegisterService registers all methods as streams. A unary call is a stream with one message in each direction.
func (g guard) RegisterService(desc *grpc.ServiceDesc, service any) {
	guarded := *desc
	guarded.Methods, guarded.Streams = nil, nil
	prefix := "/" + desc.ServiceName + "/"
	for _, m := range desc.Methods {
		guarded.Streams = append(guarded.Streams, grpc.StreamDesc{StreamName: m.MethodName, Handler: g.handler(prefix+m.MethodName, func(call grpc.ServerStream) error {
			resp, err := m.Handler(service, call.Context(), call.RecvMsg, g.router.unary)
			if err != nil {
				return err
			}
			return call.SendMsg(resp)
		})})
	}
	for _, s := range desc.Streams {
		method, serve := prefix+s.StreamName, s.Handler
		s.Handler = g.handler(method, func(call grpc.ServerStream) error { return g.router.stream(service, call, method, serve) })
		guarded.Streams = append(guarded.Streams, s)
	}
	g.Server.RegisterService(&guarded, service)
	if g.inProcess != nil {
		g.inProcess.RegisterService(&guarded, service)
	}
}

func (g guard) handler(method string, serve func(grpc.ServerStream) error) grpc.StreamHandler {
	return func(_ any, stream grpc.ServerStream) error {
		stacks.Grow()
		call := &guardedCall{ServerStream: stream, ctx: stream.Context(), isChange: !readMethods[method]}
		err := panics.Try(func() error { return g.run(call, serve) })
		if errors.Is(err, panics.ErrRecovered) {
			err = status.Error(codes.Internal, err.Error())
		}
		if e, is := errors.AsType[inspect.AtBrokerError](err); is && g.watchesOnly {
			e.CannotMove = true
			err = e
		}
		switch s := status.Convert(err); s.Code() {
		case codes.Unauthenticated, codes.PermissionDenied:
			g.refusals.Warn().Str("call", path.Base(method)).EmbedObject(auditCaller(call.ctx)).Msgf("refused a call of the admin API: %s", s.Message())
		case codes.Unavailable, codes.Canceled, codes.DeadlineExceeded, codes.Internal, codes.Unknown:
			if call.isChange && method != adminpb.Backups_SaveBackup_FullMethodName { // a backup needs the role write, but changes nothing
				audit.Unconfirmed(g.log, auditCaller(call.ctx), path.Base(method), err)
			}
		}
		return err
	}
}

// run serves a call if its client has the right, and ends it if the client's token is revoked.
func (g guard) run(call *guardedCall, serve func(grpc.ServerStream) error) error {
	id, valid, err := g.authenticate(call.ctx)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(context.WithValue(call.ctx, identityKey{}, id))
	defer cancel()
	defer context.AfterFunc(valid, cancel)()
	call.ctx, call.valid = ctx, valid
	if id.isForwarded {
		call.ctx = acceptForwarded(ctx)
	}
	if err := call.check(); err != nil {
		return err
	}
	if err = serve(call); err != nil && valid.Err() != nil {
		return errUnknownToken
	}
	return err
}

// guardedCall is a call of an authenticated client.
type guardedCall struct {
	grpc.ServerStream
	ctx      context.Context
	valid    context.Context
	isChange bool
}

func (c *guardedCall) Context() context.Context { return c.ctx }

// RecvMsg checks the client again, because it can begin a call long before it sends the request.
func (c *guardedCall) RecvMsg(req any) error {
	if err := c.ServerStream.RecvMsg(req); err != nil {
		return err
	}
	if upgrade, ok := req.(*adminpb.UpgradeRequest); ok {
		c.isChange = !upgrade.GetDryRun()
	}
	return c.check()
}

func (c *guardedCall) check() error {
	switch {
	case c.valid.Err() != nil:
		return errUnknownToken
	case c.isChange:
		return identityOf(c.ctx).checkWrite()
	}
	return nil
}
