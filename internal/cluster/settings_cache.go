package cluster

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// maxCachedSettings limits the number of cache entries for brokers, and separately the number of entries for topics.
const maxCachedSettings = 1 << 14

// SettingsCache keeps the settings of brokers and topics. Its zero value is ready, and it is safe for concurrent use.
//
// Each call passes maxAge, the highest age of a cached entry that it accepts. If maxAge is 0, the call always sends its own
// request. The cache also keeps refusals, because brokers log each denied request. Calls share an entry only if they ask for the
// same list of setting names.
type SettingsCache struct {
	// RetryAfter limits how long the cache keeps an error, except a broker's refusal (see KnownSettings.IsRefused). With 0, the
	// next call asks again.
	RetryAfter time.Duration

	mu       sync.Mutex // not held during a request
	brokers  settingsEntries
	topics   settingsEntries
	inFlight map[string]chan struct{} // each is closed when its call ends
}

// settingsKey identifies a cache entry by the setting names, and by either a broker (node) or a topic.
type settingsKey struct {
	node  int32
	topic string
	names string
}

type settingsEntry struct {
	known KnownSettings
	at    time.Time // when the request ended
}

type settingsEntries map[settingsKey]settingsEntry

// OfBroker returns the named settings of the broker node, which may be AnyBroker. Concurrent calls for the same broker and names
// share one request, unless maxAge is 0. To use a kgo client or another kmsg.Requestor, pass Through(client).
func (c *SettingsCache) OfBroker(ctx context.Context, s Sender, node int32, maxAge time.Duration, names ...string) KnownSettings {
	return c.OfBrokers(ctx, s, []int32{node}, maxAge, names...)[0]
}

// OfBrokers is like OfBroker for several brokers. The results are in the same order as the argument nodes.
//
// OfBrokers renews the cache entries of all these brokers together, and measures their age from the time when the last broker
// answered. Otherwise the entry of one slow broker would expire while OfBrokers waits for another slow broker, and every call
// would have to wait.
func (c *SettingsCache) OfBrokers(ctx context.Context, s Sender, nodes []int32, maxAge time.Duration, names ...string) []KnownSettings {
	joined := strings.Join(names, ",")
	if maxAge > 0 {
		unlock, err := c.lockCall(ctx, fmt.Sprint(nodes, joined))
		cached, areFresh := c.findBrokers(nodes, joined, maxAge)
		if err != nil {
			for i := range cached {
				cached[i] = KnownSettings{Values: cached[i].Values, Err: err}
			}
			return cached
		}
		defer unlock()
		if areFresh {
			return cached
		}
	}
	all := readEachBroker(ctx, s, nodes, names)
	for i, node := range nodes {
		all[i] = c.store(&c.brokers, settingsKey{node: node, names: joined}, all[i])
	}
	return all
}

// OfTopics returns some settings of each topic. It sends at most one request, which any broker can answer.
func (c *SettingsCache) OfTopics(ctx context.Context, broker kmsg.Requestor, topics []string, maxAge time.Duration, names ...string) map[string]KnownSettings {
	joined := strings.Join(names, ",")
	all := make(map[string]KnownSettings, len(topics))
	var stale []string
	for _, topic := range topics {
		if cached, isFresh := c.find(&c.topics, settingsKey{topic: topic, names: joined}, maxAge); isFresh {
			all[topic] = cached
		} else {
			stale = append(stale, topic)
		}
	}
	if len(stale) == 0 {
		return all
	}
	read := readSettings(ctx, broker, kmsg.ConfigResourceTypeTopic, stale, names)
	for _, topic := range stale {
		all[topic] = c.store(&c.topics, settingsKey{topic: topic, names: joined}, read[topic])
	}
	return all
}

// lockCall waits until no other call with the same key is in flight. It then marks the key as in flight until unlock is called.
func (c *SettingsCache) lockCall(ctx context.Context, key string) (unlock func(), err error) {
	c.mu.Lock()
	for c.inFlight[key] != nil {
		other := c.inFlight[key]
		c.mu.Unlock()
		select {
		case <-other:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		c.mu.Lock()
	}
	defer c.mu.Unlock()
	if c.inFlight == nil {
		c.inFlight = map[string]chan struct{}{}
	}
	c.inFlight[key] = make(chan struct{})
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		close(c.inFlight[key])
		delete(c.inFlight, key)
	}, nil
}

func (c *SettingsCache) findBrokers(nodes []int32, names string, maxAge time.Duration) (all []KnownSettings, areFresh bool) {
	areFresh = true
	for _, node := range nodes {
		cached, isFresh := c.find(&c.brokers, settingsKey{node: node, names: names}, maxAge)
		all = append(all, cached)
		areFresh = areFresh && isFresh
	}
	return all, areFresh
}

func (c *SettingsCache) find(entries *settingsEntries, key settingsKey, maxAge time.Duration) (_ KnownSettings, isFresh bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e, exists := (*entries)[key]
	if e.known.Err != nil && !e.known.IsRefused {
		maxAge = min(maxAge, c.RetryAfter)
	}
	return e.known, exists && time.Since(e.at) < maxAge
}

// store caches and returns the result of a request. If the request has failed, store keeps the error, and fills Values with the
// last known values.
func (c *SettingsCache) store(entries *settingsEntries, key settingsKey, known KnownSettings) KnownSettings {
	c.mu.Lock()
	defer c.mu.Unlock()
	if *entries == nil {
		*entries = settingsEntries{}
	}
	previous, exists := (*entries)[key]
	if known.Err != nil {
		known.Values = previous.known.Values
	}
	if !exists && len(*entries) >= maxCachedSettings {
		for random := range *entries {
			delete(*entries, random)
			break
		}
	}
	(*entries)[key] = settingsEntry{known, time.Now()}
	return known
}

// Through returns a Sender that ignores the node. The Requestor must reach the right broker by itself, as a kgo client does.
func Through(r kmsg.Requestor) Sender { return throughRequestor{r} }

type throughRequestor struct{ kmsg.Requestor }

func (t throughRequestor) Send(ctx context.Context, _ int32, req kmsg.Request) (kmsg.Response, error) {
	return t.Request(ctx, req)
}
