package ssl_test

import (
	"crypto/tls"
	"net"
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kcoord/kcoord/internal/net/ssl"
	"github.com/kcoord/kcoord/internal/net/ssl/ssltest"
)

func memoryInUse() int {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc + m.StackInuse)
}

// TestStalledHandshakes sends the first record of a large ClientHello on many connections, and then connects an ordinary client.
func TestStalledHandshakes(t *testing.T) {
	settings := ssltest.NewCA(t, "ca").Settings(t, "server")
	settings.ClientAuth = ssl.ClientAuthNone
	hello := append([]byte{22, 3, 1, 0x40, 0, 1, 0, 0xff, 0xff}, make([]byte, 0x4000)...)
	synctest.Test(t, func(t *testing.T) {
		server, before := ssltest.Open(t, settings), memoryInUse()
		var accepted atomic.Int32
		dial := func() net.Conn {
			ours, theirs := net.Pipe()
			t.Cleanup(func() { ours.Close() })
			go func() {
				if _, err := server.Accept(t.Context(), theirs); err == nil {
					accepted.Add(1)
				}
			}()
			return ours
		}
		for range 2000 {
			go dial().Write(hello)
		}
		synctest.Wait()
		if used := memoryInUse() - before; used > 64<<20 {
			t.Errorf("the handshakes take %d MiB", used>>20)
		}
		start := time.Now()
		check(t, tls.Client(dial(), &tls.Config{InsecureSkipVerify: true}).Handshake())
		synctest.Wait()
		if accepted.Load() != 1 || time.Since(start) > 2*time.Second {
			t.Errorf("%d clients were accepted after %s", accepted.Load(), time.Since(start))
		}
	})
}

func TestOversizedHandshake(t *testing.T) {
	ca := ssltest.NewCA(t, "ca")
	settings, client := ca.Settings(t, "server"), ssltest.Open(t, ca.Settings(t, "account"))
	settings.ClientAuth = ssl.ClientAuthRequired
	server := ssltest.Open(t, settings)
	for size, want := range map[int]string{32 << 10: "", 200 << 10: "more than 64 KiB"} {
		cert := ca.Issue(t, "alice").Certificate
		for leaf := cert.Certificate[0]; len(cert.Certificate)*len(leaf) < size; {
			cert.Certificate = append(cert.Certificate, leaf)
		}
		_, _, err := handshake(t, server, as(client, &cert))
		checkError(t, err, want)
	}
}
