package upstream

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kcoord/kcoord/internal/cluster/clustertest"
)

func TestFallBackToOlderApiVersions(t *testing.T) {
	for _, tolerated := range []int16{3, 0} {
		synctest.Test(t, func(t *testing.T) {
			b := newBroker()
			b.password, b.closesAt = "p", func(version int16) bool { return version > tolerated }
			up := b.open(t, Options{Account: withPassword("p")})
			time.Sleep(3 * versionsAge) // fake time
			if v := up.Versions(); up.Down() != nil || v.Version != tolerated {
				t.Fatalf("got %v, %v, want version %d", v, up.Down(), tolerated)
			}
			l := up.link()
			defer l.close()
			err := l.open(t.Context())
			b.with(func() {
				if err != nil || len(b.conns) != 4 {
					t.Errorf("%v; %d connections, want 3 for the first link and 1 for the second", err, len(b.conns))
				}
			})

			time.Sleep(2 * fallbackAge)
			if err := up.Down(); err != nil {
				t.Error(err)
			}
			b.with(func() { b.closesAt = nil })
			time.Sleep(2 * fallbackAge)
			if v := up.Versions().Version; v != 3 {
				t.Errorf("version %d after an upgrade of the service", v)
			}
		})
	}
}

func TestRestartKeepsFeatures(t *testing.T) {
	for closes := range 6 {
		synctest.Test(t, func(t *testing.T) {
			b, left := newBroker(), closes
			b.closesAt = func(int16) bool { left--; return left >= 0 }
			up := b.open(t, Options{})
			<-up.Ready()
			if v := up.Versions().Version; v != 3 || len(up.fallback.versions()) < len(allVersions) {
				t.Errorf("version %d after %d closed connections", v, closes)
			}
		})
	}
}

func TestCommandsFallBack(t *testing.T) {
	b := newBroker()
	b.closesAt = func(version int16) bool { return version > 0 }
	l := clustertest.Listen(t, b.serve)
	var a Account
	if _, err := a.InstanceAt(t.Context(), l.Addr().String()); err != nil {
		t.Error(err)
	}
	client, err := kgo.NewClient(a.ClientOptions(l.Addr().String(), func(ctx context.Context, _ string) (net.Conn, error) {
		return a.Dial(ctx, l.Addr().String())
	})...)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if err := client.Ping(t.Context()); err != nil {
		t.Error(err)
	}
}
