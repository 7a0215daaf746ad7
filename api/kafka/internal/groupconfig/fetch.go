package groupconfig

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Broker is a connection to a broker with kcoord's account. Any goroutine may call CanDescribe. Only Cache.Run calls Describe and
// Close.
type Broker interface {
	CanDescribe() bool
	Describe(context.Context, *kmsg.DescribeConfigsRequest) (*kmsg.DescribeConfigsResponse, error)
	Close()
}

// These constants limit the background refreshes to 1,000 groups a second. Groups with a waiting heartbeat are read without a
// pause.
const (
	batchSize  = 250
	batchPause = 250 * time.Millisecond
)

// Run reads the settings of the queued groups until the context ends.
func (c *Cache) Run(ctx context.Context) {
	defer c.broker.Close()
	var paused <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-c.wake:
		case <-paused:
			paused = nil
		}
		c.fetchAwaited(ctx)
		if paused == nil && c.fetchStale(ctx) {
			paused = time.After(batchPause)
		}
	}
}

func (c *Cache) fetchAwaited(ctx context.Context) {
	c.mu.Lock()
	entries, fetched := slices.Collect(maps.Keys(c.awaited)), c.fetched
	c.awaited, c.fetched = map[*entry]struct{}{}, make(chan struct{})
	c.mu.Unlock()
	defer close(fetched)
	for batch := range slices.Chunk(entries, batchSize) {
		if !c.fetch(ctx, batch) {
			return
		}
	}
}

// fetchStale refreshes one batch of groups. It reports whether there was one.
func (c *Cache) fetchStale(ctx context.Context) bool {
	c.mu.Lock()
	n := min(len(c.stale), batchSize)
	batch := slices.Clone(c.stale[:n])
	clear(c.stale[:n])
	c.stale = c.stale[n:]
	for _, e := range batch {
		e.isQueued = false
	}
	c.mu.Unlock()
	if n > 0 {
		c.fetch(ctx, batch)
	}
	return n > 0
}

// fetch reads the settings of some groups, and reports whether the broker has answered. If not, the groups keep their
// settings, and their next heartbeats queue them again.
func (c *Cache) fetch(ctx context.Context, entries []*entry) bool {
	req, byGroup := &kmsg.DescribeConfigsRequest{Version: 4}, map[string]*entry{}
	for _, e := range entries {
		byGroup[e.group] = e
		req.Resources = append(req.Resources, kmsg.DescribeConfigsRequestResource{
			ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: e.group, ConfigNames: names,
		})
	}
	asked := time.Now()
	resp, err := c.broker.Describe(ctx, req)
	if err == nil {
		c.warnOfDenial(resp)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.isFailing = err != nil; c.isFailing {
		return false
	}
	for i := range resp.Resources {
		if e := byGroup[resp.Resources[i].ResourceName]; e != nil {
			e.update(&resp.Resources[i], asked)
		}
	}
	return true
}

// update stores the broker's answer for the group. asked is when the request was sent. After an error, the settings stay as they
// are.
func (e *entry) update(r *kmsg.DescribeConfigsResponseResource, asked time.Time) {
	age := maxAge
	switch r.ErrorCode {
	case 0:
		e.own = parse(r.Configs)
	case kerr.GroupAuthorizationFailed.Code:
		age = deniedAge
	}
	if asked.After(e.changedAt.Add(changeLag)) {
		e.expires, e.changedAt = asked.Add(age), time.Time{}
	}
}

// warnOfDenial logs a warning if the broker has denied kcoord access to a group's settings. It warns only once.
func (c *Cache) warnOfDenial(resp *kmsg.DescribeConfigsResponse) {
	for i := range resp.Resources {
		if r := &resp.Resources[i]; r.ErrorCode == kerr.GroupAuthorizationFailed.Code && !c.hasWarned {
			c.hasWarned = true
			c.log.Warn().Str("group", r.ResourceName).Msg("kcoord's account lacks the right DescribeConfigs on some groups, so it cannot read the settings " +
				"that kafka-configs has set for them: run kcoord check, which shows how to grant it")
		}
	}
}
