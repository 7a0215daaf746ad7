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
	// confirmWait limits how long kcoord waits for the brokers to confirm a new topic id or a deletion. Lookups of topics for
	// clients are queued meanwhile, and may give up after verifyWait.
	confirmWait = 1500 * time.Millisecond
	// confirmPauses sets the pause after a failed attempt. The pause is this multiple of the attempt's duration, but
	// at least fastRefresh.
	confirmPauses = 4
	// lastingDispute is how long brokers may disagree about a topic's id before kcoord warns. With Kafka's default settings, a
	// dead broker disappears from the metadata within this time, so it causes no warning.
	lastingDispute = 10 * time.Second
)

// disputedCode replaces the error code of a topic whose new id the brokers do not confirm.
var disputedCode = kerr.InconsistentTopicID.Code

// dispute is a series of failed attempts to confirm new topic ids, or to confirm deletions.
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
	confirmed := b.confirm(ctx, l, &b.newIDs, resp.Brokers, replaced)
	b.topics.mu.Lock()
	defer b.topics.mu.Unlock()
	for i := range resp.Topics {
		if t := &resp.Topics[i]; t.Topic != nil && replaced[*t.Topic] != confirmed[*t.Topic] {
			t.ErrorCode = disputedCode
			b.topics.hide(*t.Topic)
		}
	}
}

// confirm returns the topic ids on which the brokers agree. Questions of clients wait meanwhile, so after a failure, confirm
// returns nothing until a pause has passed. It warns once a minute if the attempts keep failing.
func (b *Broker) confirm(ctx context.Context, l *link, d *dispute, brokers []kmsg.MetadataResponseBroker, ids map[string][16]byte) map[string][16]byte {
	began := time.Now()
	if began.Before(d.retryAt) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, confirmWait)
	defer cancel()
	confirmed, err := b.agreed(ctx, brokers, ids)
	if len(confirmed) == len(ids) {
		return confirmed
	}
	if err == nil { // the brokers disagree, so that of l may lag; a silent broker is no reason to leave it
		l.moveOn()
	}
	now := time.Now()
	if isNew := began.Sub(d.retryAt) > lastingDispute+b.o.Refresh; isNew {
		d.warnAt = began.Add(lastingDispute)
	}
	d.retryAt = now.Add(max(fastRefresh, confirmPauses*now.Sub(began)))
	if now.After(d.warnAt) {
		d.warnAt = now.Add(time.Minute)
		b.o.Log.Warn().Err(err).Strs("topics", slices.Sorted(maps.Keys(ids))).
			Msg("topics are missing or have new ids at one broker, and their clients wait until the others confirm that: check that all brokers answer, and reach the controller")
	}
	return confirmed
}

// agreed returns the topic ids on which all answering brokers agree. The zero id means that the topic does not exist. agreed asks
// each broker on a new connection, and fails unless a majority answers.
//
// The argument brokers must come from a recent Metadata response, so that it leaves out brokers that are cut off from the
// cluster. Such a broker would show old ids forever.
func (b *Broker) agreed(ctx context.Context, brokers []kmsg.MetadataResponseBroker, ids map[string][16]byte) (map[string][16]byte, error) {
	names := slices.Sorted(maps.Keys(ids))
	var mu sync.Mutex
	var silent []int32
	confirmed := maps.Clone(ids)
	var questions sync.WaitGroup
	for _, br := range brokers {
		questions.Go(func() {
			shown, err := b.idsAt(ctx, br, names)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				silent = append(silent, br.NodeID)
				return
			}
			maps.DeleteFunc(confirmed, func(name string, id [16]byte) bool {
				other, isKnown := shown[name]
				return !isKnown || other != id
			})
		})
	}
	questions.Wait()
	if 2*len(silent) >= len(brokers) {
		slices.Sort(silent)
		return nil, fmt.Errorf("%w: the brokers %v do not answer", ErrUnavailable, silent)
	}
	return confirmed, nil
}

// idsAt returns the ids of topics at one broker, and the zero id for those that do not exist there. It leaves out the topics for
// which the broker has neither answer.
func (b *Broker) idsAt(ctx context.Context, br kmsg.MetadataResponseBroker, names []string) (map[string][16]byte, error) {
	addr := hostPort(br.Host, br.Port)
	if !b.mayAnswer(addr) {
		return nil, ErrUnavailable
	}
	l := b.linkTo(addr)
	if own, _ := b.Cluster(); !b.gateway() && br.NodeID == own.NodeID {
		l = b.anyLink()
	}
	defer l.close()
	ids := map[string][16]byte{}
	for chunk := range slices.Chunk(names, maxNamed) {
		resp, err := l.metadata(ctx, chunk, nil)
		if err != nil {
			return nil, err
		}
		found, absent := parseTopics(resp, &unknownTopics{})
		for _, name := range absent {
			ids[name] = [16]byte{}
		}
		for _, topic := range found {
			if topic.ID != ([16]byte{}) {
				ids[topic.Name] = topic.ID
			}
		}
	}
	return ids, nil
}
