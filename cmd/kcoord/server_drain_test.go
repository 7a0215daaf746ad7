package main

import (
	"context"
	"fmt"
	"net"
	"os/exec"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kcoord/kcoord/internal/launch"
	"github.com/kcoord/kcoord/test/helpers/freeport"
)

// TestDrainUnderLoad shuts kcoord down while clients commit. It must exit without waiting for its timeout, and must
// not lose an acknowledged offset.
func TestDrainUnderLoad(t *testing.T) {
	data := t.TempDir()
	at, end := startKcoord(t, "dev", "--listen", "127.0.0.1:0", "--data", data, "--set", "shutdown.timeout.ms=600000")
	c := kafkaClient(t, at)
	if _, err := kadm.NewClient(c).CreateTopic(t.Context(), 1, 1, nil, "t"); err != nil {
		t.Fatal(err)
	}
	const committers = 16
	var acked [committers]atomic.Int64
	var warm, all sync.WaitGroup
	warm.Add(committers)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	for i := range committers {
		own := kadm.NewClient(kafkaClient(t, at))
		all.Go(func() {
			for n := int64(1); ctx.Err() == nil; n++ {
				o := kadm.Offsets{}
				o.AddOffset("t", 0, n, -1)
				if err := own.CommitAllOffsets(ctx, fmt.Sprint("g", i), o); err == nil {
					acked[i].Store(n)
				}
				if n == 20 {
					warm.Done()
				}
			}
		})
	}
	warm.Wait()
	if err := end(); err != nil {
		t.Errorf("kcoord failed: %v", err)
	}
	stop()
	all.Wait()
	at, end = startKcoord(t, "dev", "--listen", "127.0.0.1:0", "--data", data)
	again := kadm.NewClient(kafkaClient(t, at))
	for i := range committers {
		got, err := again.FetchOffsets(t.Context(), fmt.Sprint("g", i))
		if err != nil {
			t.Fatal(err)
		}
		if o, ok := got.Lookup("t", 0); !ok || o.At < acked[i].Load() {
			t.Errorf("g%d: offset %d was acknowledged, but %d is committed", i, acked[i].Load(), o.At)
		}
	}
	if err := end(); err != nil {
		t.Error(err)
	}
}

// startKcoord starts kcoord. It returns the address for Kafka clients, and a function that sends SIGTERM and waits
// until kcoord exits.
func startKcoord(t *testing.T, args ...string) (at string, end func() error) {
	t.Helper()
	p, err := launch.Start(t.Context(), exec.Command("kcoord", args...), nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.Kill)
	return p.Kafka, func() error { return p.Stop(time.Minute) }
}

// kafkaClient connects to an address, even if kcoord advertises another one.
func kafkaClient(t *testing.T, at string) *kgo.Client {
	t.Helper()
	c, err := kgo.NewClient(kgo.SeedBrokers(at), kgo.Dialer(func(ctx context.Context, network, _ string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, network, at)
	}))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

// TestDrainWithSilentClients shuts kcoord down while clients of its admin and HTTP ports send nothing, or wait for a
// long request.
func TestDrainWithSilentClients(t *testing.T) {
	ports := map[string]string{"admin": freeport.Address(), "http": freeport.Address()}
	_, end := startKcoord(t, "dev", "--listen", "127.0.0.1:0", "--data", t.TempDir(), "--admin", ports["admin"], "--http", ports["http"],
		"--set", "shutdown.timeout.ms=3600000")
	for name, request := range map[string]string{"admin": "", "http": "GET /debug/pprof/profile?seconds=600 HTTP/1.1\r\nHost: x\r\n\r\n"} {
		nc, err := net.Dial("tcp", ports[name])
		if err != nil {
			t.Fatal(err)
		}
		defer nc.Close()
		if _, err := nc.Write([]byte(request)); err != nil {
			t.Fatal(err)
		}
	}
	ended := make(chan error, 1)
	go func() { ended <- end() }()
	select {
	case err := <-ended:
		if err != nil {
			t.Error(err)
		}
	case <-time.After(30 * time.Second):
		t.Fatal("kcoord does not exit")
	}
}
