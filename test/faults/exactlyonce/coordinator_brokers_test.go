//go:build kafka && full

package exactlyonce

import (
	"context"
	"math/rand/v2"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kcoord/kcoord/test/helpers/freeport"
	"github.com/kcoord/kcoord/test/helpers/lateproxy"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

// startSplit starts two data brokers and three coordinator brokers. The fronts lead to the sidecars, and the
// backs to the data brokers.
func startSplit(t *testing.T) *proxied {
	s := &proxied{Site: rig.NewSplit(t, 2, 3, brokerSettings(2), nil), t: t}
	for _, b := range s.Data {
		b.Client.Advertised = freeport.Address()
		s.backs = append(s.backs, lateproxy.StartAt(t, b.Client.Advertised, b.Client.Address))
	}
	for _, b := range s.Coordinators {
		n := s.SidecarOf(b)
		b.Client.Advertised = freeport.Address()
		n.Settings["advertised.listeners"] = "PLAINTEXT://" + b.Client.Advertised
		s.fronts = append(s.fronts, lateproxy.StartAt(t, b.Client.Advertised, string(n.Address)))
		matchWorkers(n)
	}
	s.StartSplit()
	return s
}

func TestCoordinatorBrokers(t *testing.T) {
	r := &run{proxied: startSplit(t), random: rand.New(rand.NewPCG(*seed, 0)), isDamaged: map[any]bool{}}
	nodes := r.Kcoord.Nodes
	step := func(name string, do func()) {
		began := time.Now()
		do()
		t.Logf("%s (%s)", name, time.Since(began).Round(time.Second))
		r.awaitCommits()
	}
	r.copyDuring(strings.Split("java4,java3,franz,librdkafka", ","), "", func() {
		plain := startPlainProducer(r)
		for _, n := range nodes {
			expectNoRecords(t, n)
		}
		step("the leader is killed, and restarts", func() {
			n := r.Kcoord.Leader()
			r.stopSidecar(n, n.Kill)
			r.startSidecar(n)
			n.AwaitReady()
		})
		follower := r.Kcoord.Others(r.Kcoord.Leader())[0]
		step("a follower stays dead, and its broker is stopped", func() {
			r.stopSidecar(follower, follower.Kill)
			r.BrokerOf(follower).Stop()
		})
		r.startSidecar(follower)
		r.Restart(r.BrokerOf(follower))
		leader := r.Kcoord.Leader()
		step("the leader's broker is killed", r.BrokerOf(leader).Kill)
		r.Restart(r.BrokerOf(leader))
		for _, n := range nodes {
			step("a rolling restart stops "+n.String()+" and its broker", func() {
				r.BrokerOf(n).Stop()
				r.stopSidecar(n, n.Stop)
			})
			r.startSidecar(n)
			r.Restart(r.BrokerOf(n))
		}
		step("all sidecars are dead for a while", func() {
			for _, n := range nodes {
				r.stopSidecar(n, n.Kill)
			}
			plain.awaitRecords(300)
			startPlainProducer(r).awaitRecords(10) // it needs a producer id
			for _, n := range nodes {
				r.startSidecar(n)
			}
		})
		plain.awaitRecords(10)
		r.Kcoord.Start()
		r.injectFaults([]string{"late-control", "late-marker", "cut", "zombie"})
		for _, n := range nodes {
			n.ExpectNothingPassed(t)
		}
	})
}

// stopSidecar also closes the sidecar's proxy, so that its address refuses connections. franz-go gives up if a proxy accepts
// a connection and closes it.
func (s *proxied) stopSidecar(n *rig.Node, stop func()) {
	stop()
	s.fronts[n.ID-1].Close()
}

func (s *proxied) startSidecar(n *rig.Node) {
	n.Start()
	s.fronts[n.ID-1] = lateproxy.StartAt(s.t, s.fronts[n.ID-1].Addr(), string(n.Address))
}

// awaitCommits waits until each worker has committed a transaction that it has begun after the call.
func (r *run) awaitCommits() {
	var before []int
	for _, w := range r.workers {
		before = append(before, w.commits())
	}
	began := time.Now()
	for i, w := range r.workers {
		rig.Await(r.t, "two transactions of "+w.String(), func() bool { return w.commits() > before[i]+1 })
		r.t.Logf("  %s has committed within %s", w, time.Since(began).Round(time.Second))
	}
}

var produceRequests = regexp.MustCompile(`(?m)^kafka_network_requestmetrics_requests_total\{.*request="Produce".*\} [1-9].*`)

func expectNoRecords(t *testing.T, n *rig.Node) {
	metrics, err := n.Metrics()
	rig.Check(t, err)
	if !strings.Contains(metrics, "\nkafka_network_requestmetrics_requests_total{") {
		t.Errorf("%s counts no requests", n)
	}
	if line := produceRequests.FindString(metrics); line != "" {
		t.Errorf("records have passed through %s: %s", n, line)
	}
}

// plainProducer writes without transactions until the test ends. Any error fails the test.
type plainProducer struct {
	t       *testing.T
	written atomic.Int64
}

func startPlainProducer(r *run) *plainProducer {
	topic := r.CreateTopic(r.t, "plain", partitions)
	client, err := kgo.NewClient(kgo.SeedBrokers(r.Bootstrap()...), kgo.DefaultProduceTopic(topic.Name))
	rig.Check(r.t, err)
	p, ended := &plainProducer{t: r.t}, make(chan struct{})
	r.t.Cleanup(func() { <-ended; client.Close() })
	go func(ctx context.Context) {
		defer close(ended)
		for ctx.Err() == nil {
			if err := client.ProduceSync(ctx, kgo.StringRecord("plain")).FirstErr(); err != nil && ctx.Err() == nil {
				r.t.Errorf("a plain producer: %v", err)
			}
			p.written.Add(1)
			time.Sleep(20 * time.Millisecond)
		}
	}(r.t.Context())
	return p
}

func (p *plainProducer) awaitRecords(count int64) {
	want := p.written.Load() + count
	rig.Await(p.t, "the records of a plain producer", func() bool { return p.written.Load() >= want })
}
