package upstream

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// TestServesOneCluster checks that kcoord only forwards requests to brokers of its own cluster. kcoord stops if no such
// broker answers, at the start or later. A single seed of another cluster does no harm.
func TestServesOneCluster(t *testing.T) {
	errStray := errors.New("stray")
	for name, tc := range map[string]struct {
		clusters []string // the clusters of node:1, node:2, …; an empty string means that the broker is down
		later    []string
		sidecar  bool
		ready    bool // whether Dial succeeds after the start
		refused  bool // whether OnWrongCluster was called by the end of the test
	}{
		"sidecar":                      {clusters: []string{"own"}, sidecar: true, ready: true},
		"sidecar of another":           {clusters: []string{"stray"}, sidecar: true, refused: true},
		"sidecar of another later":     {clusters: []string{"own"}, later: []string{"stray"}, sidecar: true, ready: true, refused: true},
		"sidecar of a late broker":     {clusters: []string{""}, later: []string{"own"}, sidecar: true},
		"gateway with a stray seed":    {clusters: []string{"stray", "own"}, ready: true},
		"gateway with stray seeds":     {clusters: []string{"stray", "stray"}, refused: true},
		"gateway with a seed down":     {clusters: []string{"stray", ""}, refused: true},
		"gateway whose cluster is new": {clusters: []string{"own", "own"}, later: []string{"stray", "stray"}, ready: true, refused: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFleet(int32(len(tc.clusters)))
				set := func(clusters []string) {
					for i, c := range clusters {
						b := f[int32(i+1)]
						b.with(func() { b.cluster, b.down = c, c == "" })
					}
				}
				set(tc.clusters)
				refused := make(chan error, 100)
				o := Options{
					Log: zerolog.Nop(), OnWrongCluster: func(err error) { refused <- err },
					CheckCluster: func(cluster string) error {
						if cluster != "own" {
							return errStray
						}
						return nil
					},
				}
				var up *Broker
				if tc.sidecar {
					up = f[1].open(t, o)
				} else {
					o.Seeds = []string{"node:1", "node:2"}
					o.DialTo = f.dial
					up = Open(o)
					t.Cleanup(up.Close)
				}
				nc, err := up.DialClient(t.Context(), -1, nil)
				if tc.ready != (err == nil) {
					t.Fatalf("Dial: %v", err)
				}
				if err == nil {
					nc.Close()
				}
				set(tc.later)
				time.Sleep(10 * time.Second) // fake time
				if got := len(refused) > 0; got != tc.refused {
					t.Errorf("refused: %t", got)
				}
				for len(refused) > 0 {
					if err := <-refused; !errors.Is(err, errStray) {
						t.Error(err)
					}
				}
				if !tc.refused {
					if nc, err = up.DialClient(t.Context(), -1, nil); err != nil {
						t.Fatal(err)
					}
					nc.Close()
				}
			})
		})
	}
}

// TestDialAwaitsAllSeeds checks that a failed seed does not fail Dial while another seed has not been tried.
func TestDialAwaitsAllSeeds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(2)
		f[1].odd = func(*kmsg.MetadataRequest, *kmsg.MetadataResponse) bool { return false }
		up := Open(Options{Log: zerolog.Nop(), Seeds: []string{"node:1", "node:2"}, DialTo: f.dial})
		defer up.Close()
		synctest.Wait()
		if up.Down() == nil {
			t.Fatal("the first seed has not failed")
		}
		nc, err := up.DialClient(t.Context(), -1, nil)
		if err != nil {
			t.Fatal(err)
		}
		nc.Close()
	})
}

// dial connects to a broker of the fleet at "node:ID".
func (f fleet) dial(ctx context.Context, addr string) (net.Conn, error) {
	for id, b := range f {
		if addr == fmt.Sprint("node:", id) {
			return b.dial(ctx)
		}
	}
	return nil, errors.New("no such address")
}

// TestOnConnect checks that OnConnect is called once for each connection, and not when the versions are requested again.
func TestOnConnect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(1)
		var connected atomic.Int32
		up := f[1].open(t, Options{Log: zerolog.Nop(), OnConnect: func() { connected.Add(1) }})
		<-up.Ready()
		time.Sleep(3 * versionsAge) // fake time
		if n := connected.Load(); n != 1 {
			t.Errorf("called %d times for the first connection", n)
		}
		f[1].with(func() { f[1].down = true })
		time.Sleep(10 * time.Second)
		f[1].with(func() { f[1].down = false })
		time.Sleep(10 * time.Second)
		if n := connected.Load(); n != 2 {
			t.Errorf("called %d times for two connections", n)
		}
	})
}

// With ZooKeeper, a broker lists no brokers until the controller has reached it through its sidecar.
func TestControllerReachesStartingBroker(t *testing.T) {
	for cluster, want := range map[string]bool{"own": true, "stray": false, "": false} {
		synctest.Test(t, func(t *testing.T) {
			b := newBroker()
			b.cluster = cluster
			b.odd = func(_ *kmsg.MetadataRequest, resp *kmsg.MetadataResponse) bool {
				resp.Brokers = nil
				return true
			}
			up := b.open(t, Options{Log: zerolog.Nop(), CheckCluster: func(id string) error {
				if id != "own" {
					return ErrOtherCluster
				}
				return nil
			}})
			synctest.Wait()
			nc, err := up.DialClient(t.Context(), -1, nil)
			if err == nil {
				nc.Close()
			}
			if (err == nil) != want || up.Down() == nil {
				t.Errorf("cluster %q: the dial returns %v, and the broker is down with %v", cluster, err, up.Down())
			}
		})
	}
}

func TestSidecarForwardsWithoutItsOwnLogin(t *testing.T) {
	for last, want := range map[string]bool{"own": true, "": false} {
		synctest.Test(t, func(t *testing.T) {
			b := newBroker()
			b.password = "p"
			up := b.open(t, Options{Log: zerolog.Nop(), LastCluster: last})
			synctest.Wait()
			nc, err := up.DialClient(t.Context(), -1, nil)
			if err == nil {
				nc.Close()
			}
			if c, _ := up.Cluster(); (err == nil) != want || c.ID != last || !isLoginError(up.Down()) {
				t.Errorf("last cluster %q: the dial returns %v, the cluster is %v, and the broker is down with %v", last, err, c, up.Down())
			}
		})
	}
}
