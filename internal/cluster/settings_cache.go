package cluster

import (
	"context"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// maxCachedSettings limits the entries for brokers, and those for topics.
const maxCachedSettings = 1 << 14

// SettingsCache keeps the settings of brokers and topics. Its zero value is ready, and it is safe for concurrent use.
//
// Each call names the age that it accepts. With the age 0, it always sends its own request. Refusals are kept as long as
// values, because brokers log each denied request. Calls share an entry only if they ask for the same list of names.
type SettingsCache struct {
	// RetryAfter is how long other failures are kept, within the accepted age. With 0, the next call asks again.
	RetryAfter time.Duration

	mu       sync.Mutex // not held during a request
	brokers  settingsEntries
	topics   settingsEntries
	inFlight map[settingsKey]chan struct{} // each is closed when its request ends
}

// settingsKey has either a node or a topic.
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

// OfBroker returns some settings of a broker, or of AnyBroker. Concurrent calls share a request, unless maxAge is 0.
// To use a kgo client or another kmsg.Requestor, pass Through(client).
func (c *SettingsCache) OfBroker(ctx context.Context, s Sender, node int32, maxAge time.Duration, names ...string) KnownSettings {
	key := settingsKey{node: node, names: strings.Join(names, ",")}
	if maxAge > 0 {
		unlock, err := c.lockKey(ctx, key)
		cached, isFresh := c.find(&c.brokers, key, maxAge)
		if err != nil {
			return KnownSettings{Values: cached.Values, Err: err}
		}
		defer unlock()
		if isFresh {
			return cached
		}
	}
	return c.store(&c.brokers, key, readBrokerSettings(ctx, s, node, names))
}

// OfBrokers calls OfBroker for some brokers at once. The results have the order of nodes.
func (c *SettingsCache) OfBrokers(ctx context.Context, s Sender, nodes []int32, maxAge time.Duration, names ...string) []KnownSettings {
	all := make([]KnownSettings, len(nodes))
	var asking sync.WaitGroup
	for i, node := range nodes {
		asking.Go(func() { all[i] = c.OfBroker(ctx, s, node, maxAge, names...) })
	}
	asking.Wait()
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

// lockKey waits until no other call has locked the key.
func (c *SettingsCache) lockKey(ctx context.Context, key settingsKey) (unlock func(), err error) {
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
		c.inFlight = map[settingsKey]chan struct{}{}
	}
	c.inFlight[key] = make(chan struct{})
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		close(c.inFlight[key])
		delete(c.inFlight, key)
	}, nil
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

// store keeps and returns the result of a request. It adds the last known values to a failure.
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
