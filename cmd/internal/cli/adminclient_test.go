package cli

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"strings"
	"testing"
	"testing/synctest"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
)

// TestSilentServer: the kernel accepts connections for a frozen process.
func TestSilentServer(t *testing.T) {
	dial := func(context.Context, string) (net.Conn, error) {
		ours, theirs := net.Pipe()
		go func() { _, _ = io.Copy(io.Discard, theirs) }()
		return socket{ours}, nil
	}
	for _, security := range []credentials.TransportCredentials{insecure.NewCredentials(), credentials.NewTLS(&tls.Config{})} {
		synctest.Test(t, func(t *testing.T) {
			conn, err := grpc.NewClient("passthrough:///a:1", grpc.WithContextDialer(dial), grpc.WithTransportCredentials(security))
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			_, err = Call(t.Context(), adminpb.NewNodeClient(conn).DescribeNode, &adminpb.DescribeNodeRequest{})
			if got := (&AdminFlags{Admin: "a:1"}).ConvertError(err); got == nil || !strings.Contains(got.Error(), "a:1 accepts connections but does not respond") {
				t.Errorf("%v becomes %v", err, got)
			}
		})
	}
}

// socket is a pipe that fails like a closed socket.
type socket struct{ net.Conn }

func (s socket) Read(b []byte) (int, error) {
	n, err := s.Conn.Read(b)
	if err != nil {
		err = net.ErrClosed
	}
	return n, err
}

func TestUnreachableNameServer(t *testing.T) {
	err := status.Error(codes.Unavailable, "dns: A record lookup error: lookup kafka1 on 192.0.2.53:53: dial udp 192.0.2.53:53: connect: network is unreachable")
	got := (&AdminFlags{Admin: "kafka1:9094"}).ConvertError(err)
	if !usererror.Is(got) || !strings.HasPrefix(got.Error(), "cannot look up the host of kafka1:9094: ") {
		t.Errorf("got %v", got)
	}
}
