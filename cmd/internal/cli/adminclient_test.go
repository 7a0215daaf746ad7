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
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/kcoord/kcoord/api/admin/adminpb"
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
