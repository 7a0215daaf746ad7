package wire

import (
	"bytes"
	"io"
	"math/rand/v2"
	"sync/atomic"
	"testing"

	"github.com/kcoord/kcoord/internal/tcptest"
)

// TestStreamOverSockets streams frames that arrive in pieces of random sizes. The bytes after a frame must stay in the
// reader.
func TestStreamOverSockets(t *testing.T) {
	for seed := range uint64(60) {
		rng := rand.New(rand.NewPCG(seed, 1))
		body := make([]byte, 300+rng.IntN(2*largeBuffer))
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
		if _, err := f.Peek(int(seed) * 4); err != nil {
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
