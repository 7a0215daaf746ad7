//go:build linux

package main

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/quantile"
	"github.com/kcoord/kcoord/test/helpers/rawclient"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

// sampledGroups is enough to reach almost all of the 50 shards or partitions.
const sampledGroups = 200

// start kills each server while clients commit, and measures the times from its launch.
func (b *bench) start() {
	servers := b.pairWithOwnKafka(1)
	results := comparisonOf(servers)
	stored := []offsetClients{b.store(servers[0]), b.store(servers[1])}
	for range b.repeats {
		for i, s := range servers {
			clients := stored[i]
			b.killUnderLoad(s, clients.operations((*offsetClient).commit))
			began := b.relaunch(s)
			results.add("First response (s)", i, time.Since(began).Seconds())
			b.checkServer(s, clients.reconnect(s))
			b.checkServer(s, clients.sample().forAllGroups(fetchAfterStart(s)))
			results.add(fmt.Sprint(sampledGroups, " groups are served (s)"), i, time.Since(began).Seconds())
			b.checkServer(s, clients.forAllGroups(fetchAfterStart(s)))
			results.add("All offsets were read (s)", i, time.Since(began).Seconds())
			results.add("Resident memory then (MiB)", i, s.residentMiB())
		}
	}
	results.print(b.out)
}

// killUnderLoad keeps the load short, because each commit makes Kafka's log longer.
func (b *bench) killUnderLoad(s *server, clients []operation) {
	_, _ = repeat(clients, unlimited, func() { time.Sleep(b.turn / 10); s.kill() }) // the kill makes the load fail
}

// relaunch starts a killed server, and waits until it responds. It returns the time of the launch.
func (b *bench) relaunch(s *server) time.Time {
	syscall.Sync()
	began := time.Now()
	s.launch()
	rig.Retry(b.t, s.name+" to respond", func() error {
		_, err := rig.Ask[*kmsg.ApiVersionsResponse](s.address, kmsg.NewPtrApiVersionsRequest())
		return err
	})
	return began
}

// sample returns one client for some of the groups. More clients would slow a starting server down with their retries.
func (clients offsetClients) sample() offsetClients {
	one := *clients[0]
	one.groups = nil
	for _, c := range clients {
		one.groups = append(one.groups, c.groups...)
	}
	one.groups = one.groups[:min(sampledGroups, len(one.groups))]
	return offsetClients{&one}
}

// fetchAfterStart lets Kafka answer with stale offsets while it loads a partition. kcoord must never do that.
func fetchAfterStart(s *server) groupRequest {
	return func(c *offsetClient, g *group) error {
		err := c.fetch(g)
		if s.isKafka && errors.Is(err, errWrongOffset) {
			return errors.Join(kerr.CoordinatorLoadInProgress, err)
		}
		return err
	}
}

// failover measures the time from a signal for the leader to the first commit that the next leader acknowledges.
func (b *bench) failover() {
	c := b.startKcoord(b.startUpstream(), 3, "")
	clients := b.store(kcoordServer("kcoord", c))
	b.useDefaultTimeout(c)
	results := &table{columns: []string{"SIGKILL", "SIGTERM"}}
	for column, end := range []func(*rig.Node){(*rig.Node).Kill, (*rig.Node).Stop} {
		var times []float64
		for range b.failovers {
			times = append(times, milliseconds(b.replaceLeader(c, clients, (*offsetClient).commit, end)))
		}
		results.add("Median (ms)", column, quantile.Median(times))
		results.add("Longest (ms)", column, slices.Max(times))
	}
	b.verifyAtLeader(c, clients, (*offsetClient).fetch)
	results.print(b.out)
}

// useDefaultTimeout kills the nodes. They start again without the rig's quorum.fetch.timeout.ms, which is longer.
func (b *bench) useDefaultTimeout(c *rig.Cluster) {
	c.Kill()
	for _, n := range c.Nodes {
		if _, isSet := b.settings["quorum.fetch.timeout.ms"]; !isSet {
			delete(n.Settings, "quorum.fetch.timeout.ms")
		}
	}
}

// mostVerified limits the groups that are read in a quorum. They are more than its memory for idle groups holds in the mode capped.
const mostVerified = 200_000

// verifyAtLeader reads the groups that were written last. It returns how often that was interrupted, because healthy nodes can
// hold an election on busy cores.
func (b *bench) verifyAtLeader(c *rig.Cluster, clients offsetClients, read groupRequest) (interruptions int) {
	const maxInterruptions = 10
	type reader struct {
		*offsetClient
		unread []*group
		err    error
	}
	var readers []*reader
	for _, client := range clients {
		byAge := slices.Concat(client.groups[client.next+1:], client.groups[:client.next+1])
		readers = append(readers, &reader{offsetClient: client, unread: byAge[max(len(byAge)-mostVerified/len(clients)-1, 0):]})
	}
	for c.Start(); ; interruptions++ {
		c.Do("connections to the leader", func(leader *rig.Node) error { return clients.reconnect(&server{address: leader.Address}) })
		err := each(readers, func(r *reader) error {
			for ; len(r.unread) > 0; r.unread = r.unread[1:] {
				if r.err = retry(func() error { return read(r.offsetClient, r.unread[0]) }); r.err != nil {
					return r.err
				}
			}
			return nil
		})
		if err == nil {
			return interruptions
		}
		for _, r := range readers {
			if errors.Is(r.err, errWrongOffset) || errors.Is(r.err, errWrongProducer) {
				b.t.Fatal(r.err)
			}
		}
		b.t.Logf("reading at the leader was interrupted: %v", err)
		if interruptions == maxInterruptions {
			b.t.Fatal("the quorum keeps losing its leader")
		}
	}
}

// replaceLeader returns the time from the end of the leader until a follower acknowledges a write.
func (b *bench) replaceLeader(c *rig.Cluster, clients offsetClients, write groupRequest, end func(*rig.Node)) time.Duration {
	if len(clients) < 2 {
		b.t.Fatal("a failover needs at least 2 connections")
	}
	c.Start()
	c.AwaitReplication()
	// A node does not vote right after its start. The random part spreads the signals between the leader's heartbeats.
	time.Sleep(400*time.Millisecond + rand.N(100*time.Millisecond))
	leader := c.Leader()
	followers, servers := clients[:2], map[*offsetClient]*server{}
	for i, n := range c.Others(leader) {
		servers[followers[i]] = &server{address: n.Address}
		b.check(followers[i : i+1].reconnect(servers[followers[i]]))
	}
	began, committed := time.Now(), make(chan time.Duration, len(followers))
	done := make(chan error, 1)
	go func() {
		done <- each(followers, func(f *offsetClient) error {
			for g := f.nextGroup(); len(committed) == 0; time.Sleep(backoff) {
				switch err := write(f, g); {
				case err == nil:
					committed <- time.Since(began)
				case time.Since(began) > rawclient.ResponseTimeout:
					return err
				case errors.Is(err, io.EOF), errors.Is(err, syscall.ECONNRESET), errors.Is(err, syscall.EPIPE):
					// A follower closes a connection that it has sent to the leader ten times.
					if err := (offsetClients{f}).reconnect(servers[f]); err != nil {
						return err
					}
				case !kerr.IsRetriable(err):
					return err
				}
			}
			return nil
		})
	}()
	end(leader)
	b.check(<-done)
	return <-committed
}
