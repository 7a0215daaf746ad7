package upstream

import (
	"context"
	"maps"
	"net"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	secondTimeout = 500 * time.Millisecond // limits one call of secondLink.topics
	skipFailedFor = 10 * time.Second       // how long a failed broker is skipped; by default, Kafka keeps listing a dead broker for 9 s
)

// secondLink sends requests to a second live broker, not the one from which the view of the topics is refreshed. It is not safe
// for concurrent use.
type secondLink struct {
	link     *link
	addr     string // address of the connected broker; without a connection, of the broker to try first
	live     func() []string
	failedAt map[string]time.Time // by address
}

func (b *Broker) newSecondLink() *secondLink {
	s := &secondLink{live: b.liveAddresses, failedAt: map[string]time.Time{}}
	s.link = b.newLink(func(ctx context.Context) (net.Conn, error) { return b.dialTo(ctx, s.addr, b.o.Account.TLS) })
	if !b.gateway() {
		s.live = func() []string { return b.neighbours }
		s.link = b.newLink(func(ctx context.Context) (net.Conn, error) { return b.dialAdvertised(ctx, s.addr) })
	}
	return s
}

// topics requests topics from any live broker whose address is not in except. It skips brokers that have failed recently.
func (s *secondLink) topics(ctx context.Context, names []string, ids [][16]byte, except ...string) (*kmsg.MetadataResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, secondTimeout)
	defer cancel()
	maps.DeleteFunc(s.failedAt, func(_ string, at time.Time) bool { return time.Since(at) >= skipFailedFor })
	deadline, _ := ctx.Deadline()
	live := s.live()
	for _, addr := range startingWith(s.addr, live) {
		_, hasFailed := s.failedAt[addr]
		if hasFailed || slices.Contains(except, addr) || !slices.Contains(live, addr) {
			continue
		}
		if addr != s.addr {
			s.close()
			s.addr = addr
		}
		resp, err := s.link.topics(ctx, names, ids)
		if err == nil {
			return resp, nil
		}
		s.failedAt[addr] = time.Now()
		if time.Until(deadline) <= 0 { // ctx.Err may still be nil here, because a dial can time out just before its context ends
			break
		}
	}
	return nil, ErrUnavailable
}

// moveOn disconnects, so that the next request goes to the next live broker.
func (s *secondLink) moveOn() {
	if s.link.nc == nil {
		return
	}
	s.close()
	if ring := startingWith(s.addr, s.live()); len(ring) > 1 {
		s.addr = ring[1]
	}
}

func (s *secondLink) close() { s.link.close() }
