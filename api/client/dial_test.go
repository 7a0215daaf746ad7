package client

import (
	"context"
	"net"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/test/bufconn"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/kcoord/kcoord/api/admin"
)

func TestDialAcceptsLargeResponses(t *testing.T) {
	if maxResponse != admin.MaxMessage {
		t.Errorf("the client accepts %d bytes, but the server sends up to %d", maxResponse, admin.MaxMessage)
	}
	l := bufconn.Listen(1 << 20)
	server := grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, s grpc.ServerStream) error {
		return s.SendMsg(wrapperspb.Bytes(make([]byte, 5<<20)))
	}))
	go func() { _ = server.Serve(l) }() // ends with Stop
	defer server.Stop()
	conn, err := Dial("passthrough:///kcoord", Credentials{},
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return l.DialContext(ctx) }))
	must(t, err)
	defer conn.Close()
	must(t, conn.Invoke(t.Context(), "/test/Large", wrapperspb.Bytes(nil), wrapperspb.Bytes(nil)))
}
