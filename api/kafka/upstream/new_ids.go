package upstream

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// confirmWait limits how long kcoord waits for the brokers to confirm a new topic id. Lookups of topics for clients are
	// queued meanwhile, and give up after 2.5 s.
	confirmWait = 1500 * time.Millisecond
	// confirmPauses sets the pause after a failed attempt to confirm a new topic id. The pause is this multiple of the attempt's
	// duration, but at least fastRefresh.
	confirmPauses = 4
	// lastingDispute is how long brokers may disagree about a topic's id before kcoord warns. With Kafka's default settings, a
	// dead broker disappears from the metadata within this time, so it causes no warning.
	lastingDispute = 10 * time.Second
)

// disputedCode replaces the error code of a topic whose new id the brokers do not confirm.
var disputedCode = kerr.InconsistentTopicID.Code

// dispute is a series of failed attempts to confirm new topic ids.
type dispute struct {
	warnAt, retryAt time.Time
}

// confirmReplaced finds the topics whose id in a Metadata response differs from the cached id. It asks the live brokers to
// confirm the new ids. A topic whose id is not confirmed gets an error code in the response, and counts as missing. The rest of
// the response stays usable. Call confirmReplaced for each response before the cache is updated.
func (b *Broker) confirmReplaced(ctx context.Context, l *link, resp *kmsg.MetadataResponse) {
	replaced := b.topics.replacedIn(resp)
	if len(replaced) == 0 {
		return
	}
	var confirmed map[string][16]byte
	if began := time.Now(); !began.Before(b.dispute.retryAt) {
		ctx, cancel := context.WithTimeout(ctx, confirmWait)
		defer cancel()
		var err error
		if confirmed, err = b.agreed(ctx, resp.Brokers, replaced); len(confirmed) < len(replaced) {
			b.noteDispute(began, replaced, err)
			l.moveOn()
		}
	}
	b.topics.mu.Lock()
	defer b.topics.mu.Unlock()
	for i := range resp.Topics {
		if t := &resp.Topics[i]; t.Topic != nil && replaced[*t.Topic] != confirmed[*t.Topic] {
			t.ErrorCode = disputedCode
			b.topics.hide(*t.Topic)
		}
	}
}

// noteDispute is called when the brokers have not confirmed new topic ids. It delays the next attempt, and warns once a minute if
// the attempts keep failing. err is nil if enough brokers have answered, but disagree.
func (b *Broker) noteDispute(began time.Time, ids map[string][16]byte, err error) {
	d, now := &b.dispute, time.Now()
	if isNew := began.Sub(d.retryAt) > lastingDispute+b.o.Refresh; isNew {
		d.warnAt = began.Add(lastingDispute)
	}
	d.retryAt = now.Add(max(fastRefresh, confirmPauses*now.Sub(began)))
	if now.After(d.warnAt) {
		d.warnAt = now.Add(time.Minute)
		b.o.Log.Warn().Err(err).Strs("topics", slices.Sorted(maps.Keys(ids))).
			Msg("topics have new ids at one broker, and their clients wait until the others confirm that: check that all brokers answer, and reach the controller")
	}
}

// agreed returns the topic ids on which all answering brokers agree. It asks each broker on a new connection. A gateway needs
// answers from all brokers. A sidecar needs only a majority, because a live broker cannot be reached while its sidecar is down.
//
// The argument brokers must come from a recent Metadata response, so that it leaves out brokers that are cut off from the
// cluster. Such a broker would show old ids forever.
func (b *Broker) agreed(ctx context.Context, brokers []kmsg.MetadataResponseBroker, ids map[string][16]byte) (map[string][16]byte, error) {
	var names []string // nil requests all topics
	if len(ids) <= maxNamed {
		names = slices.Sorted(maps.Keys(ids))
	}
	var mu sync.Mutex
	var silent []int32
	confirmed := maps.Clone(ids)
	var questions sync.WaitGroup
	for _, br := range brokers {
		l := b.linkTo(hostPort(br.Host, br.Port))
		if own, _ := b.Cluster(); !b.gateway() && br.NodeID == own.NodeID {
			l = b.anyLink()
		}
		questions.Go(func() {
			defer l.close()
			resp, err := l.metadata(ctx, names, nil)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				silent = append(silent, br.NodeID)
				return
			}
			found, _ := parseTopics(resp, &unknownTopics{})
			shown := map[string][16]byte{}
			for _, topic := range found {
				shown[topic.Name] = topic.ID
			}
			maps.DeleteFunc(confirmed, func(name string, id [16]byte) bool { return shown[name] != id })
		})
	}
	questions.Wait()
	if 2*len(silent) >= len(brokers) || b.gateway() && len(silent) > 0 {
		slices.Sort(silent)
		return nil, fmt.Errorf("%w: the brokers %v do not answer", ErrUnavailable, silent)
	}
	return confirmed, nil
}
