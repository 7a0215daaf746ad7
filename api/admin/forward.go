package admin

import (
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/api/admin/internal/inspect"
	"github.com/kcoord/kcoord/coordinator"
)

// Route tells a node of a quorum where calls are served.
type Route struct {
	Leader *grpc.ClientConn // from DialLeader; nil if this node leads
	Term   context.Context  // ends when the route is out of date
}

// Router waits for a leader and returns the route to it. It returns false if ctx ends first.
type Router func(ctx context.Context) (Route, bool)

const (
	// leaderTimeout is how long a call waits for an election.
	leaderTimeout = 3 * time.Second
	// callerKey is the gRPC metadata key for the address of the client whose call was forwarded.
	callerKey = "kcoord-caller"
	// principalKey is the gRPC metadata key for the principal of the client whose call was forwarded.
	principalKey = "kcoord-principal-bin"
	// answeredKey is the key of a gRPC trailer that the leader sets on forwarded calls. It lets a follower tell an error that the
	// leader has returned from a failure of the connection.
	answeredKey = "kcoord-answered"
)

var (
	// Clients from other kcoord releases recognize errNoLeader and errLeaderLost by their text, so the text must not change.
	errNoLeader   = status.Error(codes.Unavailable, "this node cannot reach a leader of its quorum: check that a majority of the voters is running (kcoord quorum describe)")
	errLeaderLost = status.Error(codes.Unavailable, "the quorum's leader changed or failed during the call: check whether the call took effect before you try again")
	errOldLeader  = status.Error(codes.Unimplemented, "the quorum's leader runs an older release of kcoord, which lacks this call: upgrade it, or choose another leader with kcoord quorum transfer")
	// errShardFailed is the first error that calls get when a node stops leading. The node's shards fail first, and Route.Term
	// ends only afterwards.
	errShardFailed = inspect.Status(coordinator.ErrNotCoordinator)
)

// IsOldLeader reports whether a call failed because the quorum's leader lacks the method, although the node that was called has
// it.
func IsOldLeader(err error) bool { return errors.Is(err, errOldLeader) }

// IsLeaderChange reports whether a call has failed because the quorum has lost its leader. The node that was called is
// still running.
func IsLeaderChange(err error) bool {
	return errors.Is(err, errNoLeader) || errors.Is(err, errLeaderLost)
}

// DialLeader returns a connection to a node that runs ServeFollowers. The function dial takes care of TLS.
func DialLeader(dial func(context.Context) (net.Conn, error)) (*grpc.ClientConn, error) {
	return grpc.NewClient("passthrough:///leader",
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return dial(ctx) }),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(MaxMessage), grpc.MaxCallSendMsgSize(MaxMessage)))
}

// ServeFollowers serves the calls that other nodes forward. Only nodes may make a call on behalf of a client.
func (s *Server) ServeFollowers(l net.Listener) error { return s.followers.Serve(l) }

// trustFollower returns the identity of the client whose call a follower has forwarded. The follower has already checked the
// client's rights.
func trustFollower(ctx context.Context) (identity, context.Context, error) {
	return identity{principal: header(ctx, principalKey), mayWrite: true, isForwarded: true}, context.Background(), nil
}

// acceptForwarded returns a context that has the original client of a forwarded call as its peer.
func acceptForwarded(ctx context.Context) context.Context {
	_ = grpc.SetTrailer(ctx, metadata.Pairs(answeredKey, "true")) // fails only if the call is over
	if at, err := netip.ParseAddrPort(header(ctx, callerKey)); err == nil {
		ctx = peer.NewContext(ctx, &peer.Peer{Addr: net.TCPAddrFromAddrPort(at)})
	}
	return ctx
}

// withCaller returns the context for a forwarded call.
func withCaller(ctx context.Context) context.Context {
	by := auditCaller(ctx)
	return metadata.AppendToOutgoingContext(ctx, callerKey, by.Address, principalKey, by.Principal, UserKey, by.User)
}

func belongsTo(method string, service *grpc.ServiceDesc) bool {
	return strings.HasPrefix(method, "/"+service.ServiceName+"/")
}

// isLocal reports whether a method concerns only the node that receives the call. Such a call is not forwarded to the leader.
func isLocal(method string) bool {
	return strings.HasPrefix(method, "/grpc.") || belongsTo(method, &adminpb.Node_ServiceDesc) || belongsTo(method, &adminpb.Clients_ServiceDesc) ||
		belongsTo(method, &adminpb.Settings_ServiceDesc) || belongsTo(method, &adminpb.Status_ServiceDesc)
}

// find returns the route of a call. A call is forwarded only once.
func (r Router) find(ctx context.Context) (Route, error) {
	ctx, cancel := context.WithTimeout(ctx, leaderTimeout)
	defer cancel()
	route, ok := r(ctx)
	switch {
	case !ok:
		return route, errNoLeader
	case identityOf(ctx).isForwarded && route.Leader != nil:
		return route, errLeaderLost
	}
	return route, nil
}

// unary serves or forwards a call. Without a leader, the node answers calls about the quorum from its own view.
func (r Router) unary(ctx context.Context, req any, info *grpc.UnaryServerInfo, serve grpc.UnaryHandler) (any, error) {
	if r == nil || isLocal(info.FullMethod) {
		return serve(ctx, req)
	}
	route, err := r.find(ctx)
	isAboutQuorum := belongsTo(info.FullMethod, &adminpb.Quorum_ServiceDesc)
	switch {
	case err != nil && !isAboutQuorum:
		return nil, err
	case err != nil, route.Leader == nil:
		resp, err := serve(ctx, req)
		if errors.Is(err, errShardFailed) {
			return nil, errLeaderLost
		}
		return resp, err
	}
	var trailer metadata.MD
	resp := &emptypb.Empty{} // Empty stores the response as unknown fields, so it is passed on unchanged
	err = leaderError(route.Leader.Invoke(withCaller(ctx), info.FullMethod, req, resp, grpc.Trailer(&trailer)), &trailer)
	return resp, err
}

// leaderError converts the error of a call that was forwarded to the leader. It replaces the errors that clients would wrongly
// blame on their own connection, or on the node that they have called.
func leaderError(err error, trailer *metadata.MD) error {
	switch code := status.Code(err); {
	case code == codes.Unimplemented:
		return errOldLeader
	case (code == codes.Unavailable || code == codes.Canceled) && len(trailer.Get(answeredKey)) == 0:
		return errLeaderLost
	}
	return err
}

// stream serves or forwards a call with a stream of responses. The stream ends with the leader's term.
func (r Router) stream(service any, stream grpc.ServerStream, method string, serve grpc.StreamHandler) error {
	if r == nil || isLocal(method) {
		return serve(service, stream)
	}
	ctx := stream.Context()
	route, err := r.find(ctx)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(route.Term, cancel)()
	if route.Leader == nil {
		err = serve(service, termStream{stream, ctx})
	} else {
		err = forwardStream(ctx, route.Leader, method, stream)
	}
	if err != nil && route.Term.Err() != nil || errors.Is(err, errShardFailed) {
		return errLeaderLost
	}
	return err
}

type termStream struct {
	grpc.ServerStream
	ctx context.Context
}

func (s termStream) Context() context.Context { return s.ctx }

func forwardStream(ctx context.Context, leader *grpc.ClientConn, method string, client grpc.ServerStream) error {
	req := &emptypb.Empty{}
	if err := client.RecvMsg(req); err != nil {
		return err
	}
	var trailer metadata.MD
	responses, err := leader.NewStream(withCaller(ctx), &grpc.StreamDesc{ServerStreams: true}, method, grpc.Trailer(&trailer))
	if err == nil {
		err = responses.SendMsg(req)
	}
	for err == nil {
		resp := &emptypb.Empty{}
		if err = responses.RecvMsg(resp); errors.Is(err, io.EOF) {
			return nil
		} else if err == nil {
			err = client.SendMsg(resp)
		}
	}
	return leaderError(err, &trailer)
}
