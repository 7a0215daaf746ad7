//go:build linux && kafka && full

package supervision

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// group has one member, which commits until the test ends.
type group struct {
	name string

	mu      sync.Mutex
	commits int
	last    time.Time
	longest time.Duration // between two commits
}

// startGroups starts a group for each partition of __consumer_offsets: consecutive names have consecutive hashes.
func (s *deployment) startGroups() (groups []*group) {
	for i := range partitions {
		g := &group{name: fmt.Sprint("group-", i)}
		client, err := kgo.NewClient(kgo.SeedBrokers(s.Bootstrap()...), kgo.ConsumerGroup(g.name), kgo.ConsumeTopics(s.topic), kgo.DisableAutoCommit(),
			// The client waits as long as Java's, so that it does not leave a hanging sidecar by itself within the 15 s.
			kgo.RequestTimeoutOverhead(30*time.Second),
			kgo.RetryBackoffFn(func(tries int) time.Duration { return min(100*time.Millisecond<<min(tries, 4), clientBackoff) }),
			kgo.WithContext(s.t.Context()))
		rig.Check(s.t, err)
		var wg sync.WaitGroup
		wg.Go(func() { g.commit(s.t.Context(), client, s.topic) })
		s.t.Cleanup(func() { wg.Wait(); client.Close() })
		groups = append(groups, g)
	}
	return groups
}

func (g *group) commit(ctx context.Context, client *kgo.Client, topic string) {
	for offset, tick := int64(0), time.Tick(200*time.Millisecond); ctx.Err() == nil; offset++ {
		offsets := map[string]map[int32]kgo.EpochOffset{topic: {0: {Epoch: -1, Offset: offset}}}
		client.CommitOffsetsSync(ctx, offsets, func(_ *kgo.Client, _ *kmsg.OffsetCommitRequest, resp *kmsg.OffsetCommitResponse, err error) {
			if err == nil && len(resp.Topics) == 1 && resp.Topics[0].Partitions[0].ErrorCode == 0 {
				g.mu.Lock()
				defer g.mu.Unlock()
				g.longest = max(g.longest, time.Since(g.last))
				g.commits, g.last = g.commits+1, time.Now()
			}
		})
		<-tick
	}
}

func (g *group) count() int {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.commits
}

// takePause returns the longest time between two commits since its last call.
func (g *group) takePause() (pause time.Duration) {
	g.mu.Lock()
	defer g.mu.Unlock()
	pause, g.longest = g.longest, 0
	return pause
}
