package ssl_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"testing"
	"time"

	"github.com/kcoord/kcoord/internal/net/bulk"
	"github.com/kcoord/kcoord/internal/net/ssl"
	"github.com/kcoord/kcoord/internal/net/ssl/ssltest"
)

const record = 16 << 10

// countedConn counts its writes.
type countedConn struct {
	net.Conn
	writes int
}

func (c *countedConn) Write(b []byte) (int, error) {
	c.writes++
	return c.Conn.Write(b)
}

// countedPair returns both ends of a connection. The counts are those of near.
func countedPair(t *testing.T) (near, far *ssl.Conn, counts *countedConn) {
	stores, counts := ssltest.Open(t, ssltest.NewCA(t, "ca").Settings(t, "a")), &countedConn{}
	far, out, err := handshake(t, stores, func(ctx context.Context, nc net.Conn, addr string) (net.Conn, error) {
		counts.Conn = nc
		return stores.Connect(ctx, counts, addr)
	})
	check(t, err)
	counts.writes = 0
	return out.(*ssl.Conn), far, counts
}

func TestLongWriteNeedsFewCalls(t *testing.T) {
	defer bulk.Limit(bulk.MaxBytes)
	sent := make([]byte, 64*record+1)
	rand.NewChaCha8([32]byte{}).Read(sent)
	for _, limit := range []int64{bulk.Size, 0} {
		bulk.Limit(limit)
		near, far, counts := countedPair(t)
		written := make(chan error)
		go func() {
			_, err := near.Write(sent)
			written <- errors.Join(err, near.CloseWrite())
		}()
		got, err := io.ReadAll(far)
		check(t, errors.Join(err, <-written))
		if !bytes.Equal(got, sent) || (counts.writes < 16) != (limit > 0) || bulk.Lent() != 0 {
			t.Errorf("with a limit of %d: %d bytes in %d writes, and %d bytes are still lent", limit, len(got), counts.writes, bulk.Lent())
		}
	}
}

func TestNothingFollowsLostRecords(t *testing.T) {
	near, _, counts := countedPair(t)
	check(t, near.SetWriteDeadline(time.Unix(1, 0)))
	if _, err := near.Write(make([]byte, 2*record)); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatalf("got %v after the deadline", err)
	}
	check(t, near.SetWriteDeadline(time.Time{}))
	failed := counts.writes
	if _, err := near.Write([]byte("next")); err == nil || counts.writes > failed || bulk.Lent() != 0 {
		t.Errorf("got %v and %d more writes, and %d bytes are still lent", err, counts.writes-failed, bulk.Lent())
	}
}
