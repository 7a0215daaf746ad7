//go:build linux

package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"golang.org/x/sync/errgroup"

	"github.com/kcoord/kcoord/internal/quantile"
)

// failoverRun measures how long a quorum with many offsets has no leader.
type failoverRun struct {
	*cluster
	pools  []*pool
	groups int
}

func failover(ctx context.Context, p plan) error {
	broker, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(offsetsPartitions, offsetsTopic))
	if err != nil {
		return err
	}
	defer broker.Close()
	p.broker = broker.ListenAddrs()[0]
	c := newCluster(ctx, p, loopbackSubnet(p.dir), voterCount)
	defer c.close()
	c.startQuorum()
	f := &failoverRun{cluster: c, pools: newPools(c.nodes), groups: max(1, p.offsets/offsetsPartitions)}
	f.forGroups(f.groups, storeGroup)
	logf("stored %d offsets in %d groups", f.groups*offsetsPartitions, f.groups)
	f.measure("kill -9", p.kills, c.kill, time.Second)
	f.measure("handover", p.handovers, c.stop, 100*time.Millisecond)
	f.forGroups(f.groups, func(p *pool, group int) error {
		offsets, err := p.fetch(storedGroup(group), offsetsTopic, offsetsPartitions)
		if err == nil && (slices.Min(offsets) != int64(group) || slices.Max(offsets) != int64(group)) {
			c.fail(fmt.Errorf("group %s has the offsets %v", storedGroup(group), offsets))
		}
		return err
	})
	return c.err()
}

func storedGroup(group int) string { return fmt.Sprint("stored", group) }

func storeGroup(p *pool, group int) error {
	return p.commitOffset(storedGroup(group), offsetsPartitions, int64(group))
}

// forGroups sends a request to the leader for each of the first groups.
func (f *failoverRun) forGroups(count int, request func(p *pool, group int) error) {
	var all errgroup.Group
	all.SetLimit(16)
	for group := range count {
		all.Go(func() error {
			f.await("a response for "+storedGroup(group), func() error {
				return onAny(f.pools, func(p *pool) error { return request(p, group) })
			})
			return nil
		})
	}
	f.check(all.Wait())
}

// measure ends the leader several times, and reports the times from the signal to the next leader's first commit.
func (f *failoverRun) measure(name string, runs int, end func(...*node), goal time.Duration) {
	var times []time.Duration
	within := 0
	for len(times) < runs && f.err() == nil {
		f.awaitHealthy()
		sleep(f.ctx, 400*time.Millisecond+rand.N(100*time.Millisecond)) // a node does not vote right after its start
		f.forGroups(min(100, f.groups), storeGroup)
		leader := f.awaitHealthy()
		committed := make(chan time.Time, voterCount)
		ctx, cancel := context.WithTimeout(f.ctx, waitLimit)
		began := time.Now()
		for _, n := range f.others(leader) {
			go func() {
				group := rand.IntN(f.groups)
				for storeGroup(f.pools[n.id-1], group) != nil && ctx.Err() == nil {
					sleep(ctx, 2*time.Millisecond)
				}
				committed <- time.Now()
			}()
		}
		end(leader)
		took := (<-committed).Sub(began).Round(100 * time.Microsecond)
		f.check(ctx.Err())
		cancel()
		if times = append(times, took); took <= goal {
			within++
		}
		f.start(leader)
	}
	if f.err() == nil && runs > 0 {
		logf("%s: min %s, median %s, p90 %s, max %s; %d of %d within %s", name,
			slices.Min(times), quantile.Median(times), quantile.Of(times, 0.9), slices.Max(times), within, runs, goal)
	}
}
