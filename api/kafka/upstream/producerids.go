package upstream

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"math"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/txn"
)

// ProducerIDs gets producer ids from the cluster, so that no broker gives the same ids to other producers. Each
// InitProducerId request without a transactional id returns a new producer id.
type ProducerIDs struct {
	b *Broker
	// withTxnID is set for franz-go's kfake. kfake accepts transactional records only from producers with a
	// transactional id, so each producer id is requested with a random transactional id.
	withTxnID bool

	mu  sync.Mutex
	l   *link
	max int16
}

// ProducerIDs returns a source of producer ids. The argument embedded must be true for the broker of package embedded.
func (b *Broker) ProducerIDs(embedded bool) *ProducerIDs {
	p := &ProducerIDs{b: b, withTxnID: embedded, max: 1, l: b.link()}
	p.l.onVersions = func(resp *kmsg.ApiVersionsResponse) {
		for _, k := range resp.ApiKeys {
			if kmsg.Key(k.ApiKey) == kmsg.InitProducerID {
				p.max = k.MaxVersion
			}
		}
	}
	return p
}

// Fresh returns up to n producer ids that were never used. It returns at least one id, or an error. If a broker has no
// ids, because it has lost the controller, the next one is asked.
func (p *ProducerIDs) Fresh(ctx context.Context, n int) (ids []txn.ProducerID, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for range p.l.count() {
		ids, err = p.fromOne(ctx, n)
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

// fromOne requests n ids from one broker. After an error, it also returns the ids that it got before.
func (p *ProducerIDs) fromOne(ctx context.Context, n int) (ids []txn.ProducerID, err error) {
	for len(ids) < n {
		id, err := p.one(ctx)
		if err != nil {
			return ids, err
		}
		if id > 0 { // 0 is also the value of fields that a request does not use, which confuses tools and readers of logs
			ids = append(ids, id)
		}
	}
	return ids, nil
}

func (p *ProducerIDs) one(ctx context.Context) (txn.ProducerID, error) {
	if err := p.l.open(ctx); err != nil {
		return 0, err
	}
	req := kmsg.NewPtrInitProducerIDRequest()
	req.Version = min(p.max, 4)
	req.TransactionTimeoutMillis, req.ProducerID, req.ProducerEpoch = math.MaxInt32, -1, -1
	if p.withTxnID {
		id := "kcoord-" + rand.Text()
		req.TransactionalID = &id
	}
	resp := req.ResponseKind().(*kmsg.InitProducerIDResponse)
	if err := p.l.ask(ctx, req, resp); err != nil {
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
