//go:build kafka

package access

import (
	"context"
	"io"
	"net"
	"net/http"
	"os"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin"
	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/test/helpers/rig"
	"golang.org/x/sys/unix"
)

// Visitor calls kcoord.
type Visitor struct {
	User    int
	Token   string
	Network string // the file of a network namespace; empty: that of the test
}

// Dial opens a socket that belongs to the visitor's user. With a Network, the address must have an IP address.
func (v Visitor) Dial(ctx context.Context, _, address string) (nc net.Conn, err error) {
	dialer := net.Dialer{Control: func(_, _ string, c syscall.RawConn) (err error) {
		_ = c.Control(func(fd uintptr) { err = syscall.Fchown(int(fd), v.User, -1) })
		return err
	}}
	if v.Network == "" {
		return dialer.DialContext(ctx, "tcp", address)
	}
	// The thread must return to its namespace, and must not end. Linux would kill the processes that the rig has started on it.
	runtime.LockOSThread()
	own, err := os.Open("/proc/thread-self/ns/net")
	if err != nil {
		return nil, err
	}
	defer own.Close()
	other, err := os.Open(v.Network)
	if err == nil {
		defer other.Close()
		err = unix.Setns(int(other.Fd()), unix.CLONE_NEWNET)
	}
	if err == nil {
		nc, err = dialer.DialContext(ctx, "tcp", address)
	}
	if err := unix.Setns(int(own.Fd()), unix.CLONE_NEWNET); err != nil {
		return nil, err
	}
	runtime.UnlockOSThread()
	return nc, err
}

// TryRoutes checks that the visitor gets exactly the routes of a role, and the further ones.
func (v Visitor) TryRoutes(t *testing.T, address string, has Role, further ...string) {
	for _, r := range routes {
		if got := v.mayGet(t, address, r.example); got != (has >= r.needs || slices.Contains(further, r.example)) {
			t.Errorf("%+v may get %s: %t", v, r.example, got)
		}
	}
}

// TryCalls checks that the visitor may make exactly the calls of a role.
func (v Visitor) TryCalls(t *testing.T, address string, has Role) {
	ctx, conn := v.connect(t, address)
	for method, needs := range rolesOfCalls(t) {
		if got := mayCall(ctx, t, conn, method); got != (has >= needs) {
			t.Errorf("%+v may call %s: %t", v, method, got)
		}
	}
}

func (v Visitor) connect(t *testing.T, address string) (context.Context, *grpc.ClientConn) {
	conn, err := grpc.NewClient("passthrough:///"+address, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) { return v.Dial(ctx, "", address) }))
	rig.Check(t, err)
	t.Cleanup(func() { conn.Close() })
	return metadata.AppendToOutgoingContext(t.Context(), "authorization", "Bearer "+v.Token), conn
}

func (v Visitor) mayGet(t *testing.T, address string, path string, change ...func(*http.Request)) bool {
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+address+path, nil)
	rig.Check(t, err)
	req.Header.Set("Authorization", "Bearer "+v.Token)
	for _, c := range change {
		c(req)
	}
	resp, err := (&http.Transport{DialContext: v.Dial, DisableKeepAlives: true}).RoundTrip(req)
	rig.Check(t, err)
	defer resp.Body.Close()
	_, _ = io.Copy(io.Discard, resp.Body)
	return resp.StatusCode != http.StatusUnauthorized && resp.StatusCode != http.StatusForbidden
}

// mayCall sends no request, so the call changes nothing. Only Upgrade needs one, because its dry run needs no more than read.
func mayCall(ctx context.Context, t *testing.T, conn *grpc.ClientConn, method string) bool {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	call, err := conn.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, method)
	rig.Check(t, err)
	if method == adminpb.Versions_Upgrade_FullMethodName {
		_ = call.SendMsg(&adminpb.UpgradeRequest{To: "?"}) // an error fails RecvMsg too
	}
	_ = call.CloseSend()
	code := status.Code(call.RecvMsg(new(adminpb.DescribeNodeResponse)))
	return code != codes.Unauthenticated && code != codes.PermissionDenied
}

func rolesOfCalls(t *testing.T) map[string]Role {
	roles := map[string]Role{}
	for service, info := range admin.New(admin.Options{}).GetServiceInfo() {
		for _, m := range info.Methods {
			method := "/" + service + "/" + m.Name
			for needs, names := range calls {
				if slices.Contains(strings.Fields(names), m.Name) {
					roles[method] = needs
				}
			}
			if roles[method] == Anyone {
				t.Fatalf("%s has no row in the table calls", method)
			}
		}
	}
	return roles
}
