package upstream

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/internal/cluster"
)

// ProducerIDs gets producer ids from the cluster, so that no broker gives the same ids to other producers. Each
// InitProducerId request without a transactional id returns a new producer id.
type ProducerIDs struct {
	b *Broker
	// withTxnID is set for franz-go's kfake. kfake accepts transactional records only from producers with a
	// transactional id, so each producer id is requested with a random transactional id.
	withTxnID bool

	version atomic.Int32 // the version of InitProducerId to send

	mu sync.Mutex
	l  *link
	// extraAfter is the time from which inParallel may open extra connections again, after all of them have failed.
	extraAfter time.Time
}

const (
	// freshTime is how long Fresh keeps requesting more ids. It is short, because Fresh returns no id until it stops, and
	// producers wait meanwhile.
	freshTime = 50 * time.Millisecond
	// maxExtraLinks limits the extra connections of a throttled ProducerIDs.
	maxExtraLinks = 64
	// extraRetry is how long inParallel opens no extra connections after all of them have failed to return an id.
	extraRetry = 10 * time.Second
)

// ProducerIDs returns a source of producer ids. Pass true for embedded if the broker is kcoord's embedded broker.
func (b *Broker) ProducerIDs(embedded bool) *ProducerIDs {
	p := &ProducerIDs{b: b, withTxnID: embedded}
	p.version.Store(1)
	p.l = p.link()
	return p
}

func (p *ProducerIDs) link() *link {
	l := p.b.link()
	l.onVersions = func(resp *kmsg.ApiVersionsResponse) {
		if last := cluster.MaxVersion(resp, kmsg.InitProducerID); last >= 0 {
			p.version.Store(int32(min(last, 4)))
		}
	}
	return l
}

// Fresh returns up to n producer ids that were never used. It returns at least one id, or an error. A broker that cannot reach
// the controller may have no ids. Fresh then asks the next broker.
func (p *ProducerIDs) Fresh(ctx context.Context, n int) (ids []txn.ProducerID, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for range p.l.count() {
		if n > 1 && p.l.throttle > 0 && time.Now().After(p.extraAfter) {
			ids, err = p.inParallel(ctx, n)
		} else {
			ids, err = p.inTurn(ctx, n)
		}
		if len(ids) > 0 {
			return ids, nil
		}
		if errors.Is(err, errNoneReachable) {
			break
		}
		p.l.moveOn()
	}
	return nil, err
}

// inTurn requests up to n ids from one broker. After an error, it also returns the ids that it got before.
func (p *ProducerIDs) inTurn(ctx context.Context, n int) (ids []txn.ProducerID, err error) {
	if err := p.l.open(ctx); err != nil {
		return nil, err
	}
	for began := time.Now(); ; {
		id, err := p.one(ctx, p.l)
		if err != nil {
			return ids, err
		}
		if ids = append(ids, id); len(ids) >= n || time.Since(began)+p.l.throttle >= freshTime {
			return ids, nil
		}
	}
}

// inParallel requests up to n ids, each over its own connection, because a broker throttles each connection separately. So
// producers do not wait for each other, just as if they had connected to the broker directly.
func (p *ProducerIDs) inParallel(ctx context.Context, n int) ([]txn.ProducerID, error) {
	extra := make([]txn.ProducerID, min(n-1, maxExtraLinks))
	var asking sync.WaitGroup
	for i := range extra {
		l := p.link()
		l.addr = p.l.addr
		asking.Go(func() {
			defer l.close()
			extra[i], _ = p.one(ctx, l) // ignore the errors of extra links; the call of inTurn below returns those of the main link
		})
	}
	ids, err := p.inTurn(ctx, 1)
	asking.Wait()
	if extra = slices.DeleteFunc(extra, func(id txn.ProducerID) bool { return id == 0 }); len(extra) == 0 {
		p.extraAfter = time.Now().Add(extraRetry)
	}
	return append(ids, extra...), err
}

// one returns a new id, or 0 and an error.
func (p *ProducerIDs) one(ctx context.Context, l *link) (txn.ProducerID, error) {
	for {
		// Skip the producer id 0. It is also the value of unused fields in requests, so it would confuse tools and readers of
		// logs.
		if id, err := p.request(ctx, l); id > 0 || err != nil {
			return id, err
		}
	}
}

func (p *ProducerIDs) request(ctx context.Context, l *link) (txn.ProducerID, error) {
	if err := l.open(ctx); err != nil {
		return 0, err
	}
	req := kmsg.NewPtrInitProducerIDRequest()
	req.Version = int16(p.version.Load())
	req.TransactionTimeoutMillis, req.ProducerID, req.ProducerEpoch = math.MaxInt32, -1, -1
	if p.withTxnID {
		id := "kcoord-" + rand.Text()
		req.TransactionalID = &id
	}
	resp := req.ResponseKind().(*kmsg.InitProducerIDResponse)
	if err := l.ask(ctx, req, resp); err != nil {
		return 0, err
	}
	if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
		return 0, fmt.Errorf("upstream: InitProducerId: %w", err)
	}
	if resp.ProducerID < 0 || resp.ProducerEpoch != 0 {
		return 0, fmt.Errorf("upstream: InitProducerId returned producer id %d in epoch %d, which is not a new id", resp.ProducerID, resp.ProducerEpoch)
	}
	return txn.ProducerID(resp.ProducerID), nil
}

// Close closes the connection. No other call may be running.
func (p *ProducerIDs) Close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.l.close()
}
