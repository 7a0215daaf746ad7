package upstream

import (
	"context"
	"errors"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// slowList is how long a list of all topics may delay the questions of clients, which share its connection.
	slowList = time.Second
	// slowFor is how long after a slow list the next lists count as slow too.
	slowFor = time.Minute
	// listTimeout limits a request for all topics. A very large or busy broker needs many seconds for it.
	listTimeout = time.Minute
)

var errNoList = errors.New("upstream: the broker is still listing its topics")

// slowLists fetches the list of all topics in the background, on a connection of its own. Clients need only their own topics, so
// they do not wait for such a list, and its failure does not mean that the broker is down. Only Broker.run uses slowLists.
type slowLists struct {
	until  time.Time // lists count as slow until then
	nextAt time.Time // no list begins earlier, which limits the broker's load
	cancel context.CancelFunc
	done   chan topicList // nil unless a list is in flight
}

// topicList is the result of a request for all topics.
type topicList struct {
	start refreshStart
	resp  *kmsg.MetadataResponse
	err   error
}

// areSlow reports whether refreshes must leave the list of all topics to the background.
func (s *slowLists) areSlow() bool {
	return s.done != nil || time.Now().Before(s.until) || time.Now().Before(s.nextAt)
}

// stop abandons the list in flight, if there is one.
func (s *slowLists) stop() {
	if s.done != nil {
		s.cancel()
		<-s.done
		s.done = nil
	}
}

// listOrBrokers requests all topics. If such lists are slow, it requests only the brokers, and returns false.
func (b *Broker) listOrBrokers(ctx context.Context, l *link) (_ *kmsg.MetadataResponse, isList bool, _ error) {
	l.versionsAt = time.Time{} // expire the cached ApiVersions response, so that the features that clients see are refreshed too
	if err := l.open(ctx); err != nil {
		return nil, false, err
	}
	if !b.o.WithoutTopics && !b.lists.areSlow() {
		limited, cancel := context.WithTimeout(ctx, slowList+l.throttle)
		defer cancel()
		if resp, err := l.metadata(limited, nil, nil); err == nil || !errors.Is(limited.Err(), context.DeadlineExceeded) {
			return resp, true, err
		}
		b.lists.until = time.Now().Add(slowFor)
	}
	resp, err := l.metadata(ctx, []string{}, nil)
	return resp, b.o.WithoutTopics, err
}

// startList asks the broker of l for all topics in the background, unless a list is in flight or too recent.
func (b *Broker) startList(ctx context.Context, l *link) {
	if b.lists.done != nil || time.Now().Before(b.lists.nextAt) {
		return
	}
	aside := b.newLink(b.dialUpstream)
	if addr := l.addr; b.gateway() {
		aside.dial = func(ctx context.Context) (net.Conn, error) { return b.dialTo(ctx, addr, b.o.Account.TLS) }
	}
	ctx, cancel := context.WithCancel(ctx)
	list, done := topicList{start: b.topics.startRefresh()}, make(chan topicList, 1)
	b.lists.cancel, b.lists.done = cancel, done
	go func() {
		defer cancel()
		list.resp, list.err = aside.metadata(ctx, nil, nil)
		aside.close()
		done <- list
	}()
}

// endList updates the view with a list from the background. The list may be older than the latest answers to questions. That
// does no harm, because a broker that lags has the same effect.
func (b *Broker) endList(ctx context.Context, l *link, list topicList) {
	b.lists.done = nil
	if took := time.Since(list.start.at); took >= slowList {
		b.lists.until = time.Now().Add(slowFor)
		if list.err == nil {
			b.lists.nextAt = time.Now().Add(listPauses * took)
		}
	}
	if list.err != nil || len(list.resp.Brokers) == 0 || b.topics.fromOtherCluster(list.resp) {
		b.listLog.Warn().Err(list.err).Str("broker", b.logName()).Msg("the broker answers, but does not list all topics; trying again")
		return
	}
	b.countTry(b.applyList(ctx, l, list.resp, list.start))
}
