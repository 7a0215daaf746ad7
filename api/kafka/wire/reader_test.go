package wire

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"sync/atomic"
	"testing"

	"github.com/kcoord/kcoord/internal/net/bulk"
	"github.com/kcoord/kcoord/internal/net/splice"
	"github.com/kcoord/kcoord/internal/net/tcptest"
)

// TestStreamOverSockets streams frames that arrive in pieces of random sizes. The bytes after a frame must stay in the
// reader. Pipes and large buffers are there for some frames, and used up for others.
func TestStreamOverSockets(t *testing.T) {
	defer splice.Limit(splice.MaxPipes)
	defer bulk.Limit(bulk.MaxBytes)
	for seed := range uint64(120) {
		splice.Limit(int(seed % 2))
		bulk.Limit(int64(seed/2%2) * bulk.Size)
		rng := rand.New(rand.NewPCG(seed, 1))
		body := make([]byte, 300+rng.IntN(2*largeBuffer<<(seed%3)))
		for i := range body {
			body[i] = byte(rng.Uint32())
		}
		client, in := tcptest.Pair(t)
		out, broker := tcptest.Pair(t)
		go func() {
			rest := append(bytes.Clone(body), "next"...)
			for len(rest) > 0 {
				n, err := client.Write(rest[:min(len(rest), 1+rng.IntN(2*usedBuffer))])
				if err != nil {
					t.Error(err)
					return
				}
				rest = rest[n:]
			}
		}()
		got := make(chan []byte)
		go func() {
			b, err := io.ReadAll(broker)
			if err != nil {
				t.Error(err)
			}
			got <- b
		}()
		f := &Reader{Src: in, Activity: new(atomic.Uint64)}
		if _, err := f.Peek(int(seed) * 2); err != nil {
			t.Fatal(err)
		}
		if err := f.StreamTo(out, []byte("lead"), len(body)); err != nil {
			t.Fatal(err)
		}
		out.Close()
		if want := append([]byte("lead"), body...); !bytes.Equal(<-got, want) {
			t.Errorf("seed %d: the forwarded bytes differ", seed)
		}
		if next, err := f.Peek(4); err != nil || string(next) != "next" {
			t.Errorf("seed %d: after the frame: %q, %v", seed, next, err)
		}
	}
}

// silentSource has no bytes that have already arrived. It reports the large buffers that are in use while a read waits.
type silentSource struct {
	io.Reader
	lent int64
}

func (s *silentSource) Read(b []byte) (int, error) {
	s.lent += bulk.Lent()
	return s.Reader.Read(b)
}

func TestSilentSourceOccupiesNoLargeBuffer(t *testing.T) {
	const sent = 1 << 20
	src := &silentSource{Reader: bytes.NewReader(make([]byte, sent))}
	var dst bytes.Buffer
	err := (&Reader{Src: src, Activity: new(atomic.Uint64)}).StreamTo(&dst, nil, 2*sent)
	if _, blamesDst := errors.AsType[*WriteError](err); blamesDst || !errors.Is(err, io.EOF) || dst.Len() != sent || src.lent != 0 {
		t.Errorf("copied %d bytes, and waited with %d: %v", dst.Len(), src.lent, err)
	}
}
