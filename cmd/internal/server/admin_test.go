package server

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"testing/synctest"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin"
)

// appendFrame appends a frame of HTTP/2.
func appendFrame(b []byte, kind, flags byte, stream int, payload []byte) []byte {
	b = binary.BigEndian.AppendUint32(b, uint32(len(payload))<<8|uint32(kind))
	return append(binary.BigEndian.AppendUint32(append(b, flags), uint32(stream)), payload...)
}

// unfinishedCalls returns the bytes of calls with many headers. Each has a part of its request, in frames of one size.
func unfinishedCalls(calls, requestBytes, frameBytes int) []byte {
	headers := []byte{0x83, 0x86} // POST, http
	for _, h := range [][2]string{{":path", "/grpc.health.v1.Health/Check"}, {":authority", "x"}, {"content-type", "application/grpc"}} {
		headers = fmt.Appendf(headers, "\x00%c%s%c%s", len(h[0]), h[0], len(h[1]), h[1])
	}
	for i := range 200 {
		headers = fmt.Appendf(headers, "\x00\x02%02x\x00", i)
	}
	request := append([]byte{0, 0, 4, 0, 0}, make([]byte, requestBytes)...) // announces 256 KiB
	b := appendFrame([]byte("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"), 4, 0, 0, nil)
	for i := range calls {
		b = appendFrame(b, 1, 4, 2*i+1, headers)
		for rest := bytes.NewBuffer(request); rest.Len() > 0; {
			b = appendFrame(b, 0, 0, 2*i+1, rest.Next(frameBytes))
		}
	}
	return b
}

// addressed gives a pipe an address of its own.
type addressed struct {
	net.Conn
	remote net.Addr
}

func (a addressed) RemoteAddr() net.Addr { return a.remote }

func memoryInUse() int {
	var m runtime.MemStats
	runtime.GC()
	runtime.GC() // empties the pools
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc + m.StackInuse)
}

// TestAdminMemoryOfStrangers opens all connections that the admin API allows, and then calls it with a token.
func TestAdminMemoryOfStrangers(t *testing.T) {
	file := filepath.Join(t.TempDir(), "tokens")
	if err := os.WriteFile(file, fmt.Appendf(nil, "read ops sha256:%x\n", sha256.Sum256([]byte("secret"))), 0o600); err != nil {
		t.Fatal(err)
	}
	for name, tc := range map[string]struct {
		hasTokens bool
		sent      []byte
	}{
		"many calls":     {true, unfinishedCalls(130, 0, 5)},
		"large requests": {true, unfinishedCalls(4, 60_000, 16<<10)},
		"without tokens": {false, unfinishedCalls(8, 60_000, 16<<10)},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				access := admin.Access{AsksKernel: true}
				if tc.hasTokens {
					access = admin.Access{Tokens: must(admin.OpenTokens(file))}
				}
				listener, connections, before := make(pipes), maxReserved/4, memoryInUse()
				limited := limitAdmin(listener, connections, &access)
				server := admin.New(admin.Options{Access: access})
				go server.Serve(limited)
				defer server.Stop()
				defer close(listener)
				dial := func(context.Context, string) (net.Conn, error) {
					ours, theirs := net.Pipe()
					listener <- addressed{theirs, &net.TCPAddr{}}
					return ours, nil
				}
				for range connections {
					nc := must(dial(t.Context(), ""))
					defer nc.Close()
					go nc.Read(make([]byte, 1000)) // the server's settings, but no response
					go nc.Write(tc.sent)
				}
				synctest.Wait()
				used := memoryInUse() - before
				t.Logf("%d MiB", used>>20)
				if used > 128<<20 {
					t.Errorf("the connections take %d MiB", used>>20)
				}
				client := must(grpc.NewClient("passthrough:///admin", grpc.WithContextDialer(dial), grpc.WithTransportCredentials(insecure.NewCredentials())))
				defer client.Close()
				ctx := metadata.AppendToOutgoingContext(t.Context(), "authorization", "Bearer secret")
				want := map[bool]codes.Code{true: codes.OK, false: codes.Unauthenticated}[tc.hasTokens]
				if _, err := grpc_health_v1.NewHealthClient(client).Check(ctx, &grpc_health_v1.HealthCheckRequest{}); status.Code(err) != want {
					t.Error(err)
				}
			})
		})
	}
}
