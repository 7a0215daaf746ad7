package upstream

import (
	"context"
	"errors"
	"net"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/panics"
	"github.com/kcoord/kcoord/internal/panics/panicstest"
)

type buggyConn struct{ net.Conn }

func (buggyConn) Read([]byte) (int, error) { panic("bug") }

func TestSenderWorksAfterPanic(t *testing.T) {
	type bugKey struct{}
	panicstest.Expect(t, 2, 0)
	b := newBroker()
	dial := func(ctx context.Context) (net.Conn, error) {
		nc, err := b.dial(ctx)
		if ctx.Value(bugKey{}) != nil {
			return buggyConn{nc}, err
		}
		return nc, err
	}
	up := Open(Options{Dial: dial, DialTo: func(ctx context.Context, _ string) (net.Conn, error) { return dial(ctx) }})
	defer up.Close()
	s, closeAll := up.Sender()
	defer closeAll()
	for _, node := range []int32{cluster.AnyBroker, 4} {
		if _, err := s.Send(context.WithValue(t.Context(), bugKey{}, true), node, kmsg.NewPtrMetadataRequest()); !errors.Is(err, panics.ErrRecovered) {
			t.Errorf("broker %d, with a panic: %v", node, err)
		}
		if _, err := s.Send(t.Context(), node, kmsg.NewPtrMetadataRequest()); err != nil {
			t.Errorf("broker %d, after a panic: %v", node, err)
		}
	}
}
