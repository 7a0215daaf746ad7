package coordinator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/rs/zerolog"

	"github.com/kcoord/kcoord/coordinator/txn"
)

// ProducerIDs gives out producer ids that are unique in the cluster. They come from the cluster's brokers, because
// brokers also give ids to other producers.
type ProducerIDs interface {
	// Fresh returns between 1 and n new ids. The caller asks for more than one id only if that many producers are waiting.
	Fresh(ctx context.Context, n int) ([]txn.ProducerID, error)
}

const (
	// poolFull is the number of ids that are kept ready. The pool requests more when only poolLow are left. Ids in the
	// pool are lost when the process ends.
	poolFull, poolLow = 64, 16
	// poolRetry is the minimum time between a failure and the next request, unless a producer waits.
	poolRetry = time.Second
	// checkRetry is the pause before the pool repeats a failed request for ids. It applies only until the pool has checked
	// whether the cluster was rebuilt. Such failures are normal: a broker that has just started refuses the first request.
	checkRetry = 100 * time.Millisecond
)

// idPool keeps producer ids ready, so that new producers do not wait for the broker.
type idPool struct {
	source ProducerIDs
	// unused returns the ids that no transactional id has. See Node.unusedIDs.
	unused func([]txn.ProducerID) ([]txn.ProducerID, error)
	log    zerolog.Logger
	ctx    context.Context
	cancel context.CancelFunc
	done   sync.WaitGroup

	mu         sync.Mutex
	ready      []txn.ProducerID
	waiting    []func(txn.ProducerID, error)
	refilling  bool
	renewed    bool      // true while new ids must be checked to be unused, because the cluster may have been rebuilt
	passed     int       // number of ids found to be unused since renew; checking stops at poolFull
	failed     time.Time // when the latest request for ids failed
	logged     bool      // true once the current series of failures was logged
	totalFresh int64     // ids received so far
}

func newIDPool(source ProducerIDs, unused func([]txn.ProducerID) ([]txn.ProducerID, error), log zerolog.Logger) *idPool {
	p := &idPool{source: source, unused: unused, log: log, renewed: true}
	p.ctx, p.cancel = context.WithCancel(context.Background())
	return p
}

// take gives out an id. reply is called once, possibly before take returns. If no id is available now, reply gets an
// error that wraps ErrLoading.
func (p *idPool) take(reply func(txn.ProducerID, error)) {
	p.mu.Lock()
	if p.source == nil || p.ctx.Err() != nil {
		p.mu.Unlock()
		reply(0, fmt.Errorf("%w: no source of producer ids", ErrLoading))
		return
	}
	if len(p.ready) == 0 {
		p.waiting = append(p.waiting, reply)
		p.startRefill()
		p.mu.Unlock()
		return
	}
	id := p.ready[0]
	p.ready = p.ready[1:]
	if len(p.ready) <= poolLow && time.Since(p.failed) > poolRetry {
		p.startRefill()
	}
	p.mu.Unlock()
	reply(id, nil)
}

// renew replaces the ids that are ready. The cluster may have been rebuilt, and the new cluster may give the same ids
// to other producers.
func (p *idPool) renew() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.source == nil || p.ctx.Err() != nil {
		return
	}
	p.ready, p.renewed, p.passed = nil, true, 0
	p.startRefill()
}

// retryCheck refills the pool if it is still unknown whether the cluster was rebuilt.
func (p *idPool) retryCheck() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.renewed && p.ctx.Err() == nil {
		p.startRefill()
	}
}

// startRefill fills the pool in the background. REQUIRES mu.
func (p *idPool) startRefill() {
	if p.refilling {
		return
	}
	p.refilling = true
	p.done.Go(func() {
		n := 1 // request one id first, so that it is ready after one round trip
		for p.refill(n) {
			n = poolFull
		}
	})
}

// refill requests about n ids, and gives them to the waiting producers first. It reports whether the pool needs more.
func (p *idPool) refill(n int) (more bool) {
	p.mu.Lock()
	check := p.renewed
	p.renewed = false
	p.mu.Unlock()
	ids, err := p.fetch(n)
	if err == nil && check {
		ids, err = p.unused(ids)
	}
	p.mu.Lock()
	if p.renewed { // renew was called while these ids were requested
		ids = nil
	}
	p.ready = append(p.ready, ids...)
	p.totalFresh += int64(len(ids))
	served := p.waiting
	if err == nil {
		served = served[:min(len(served), len(p.ready))]
	}
	p.waiting = p.waiting[len(served):]
	n = min(len(served), len(p.ready))
	given := p.ready[:n:n]
	p.ready = p.ready[n:]
	logNow := err != nil && !p.logged && len(served) > 0 && p.ctx.Err() == nil
	p.logged = err != nil && (p.logged || logNow)
	if err != nil {
		p.failed = time.Now()
	}
	more = err == nil && len(p.ready) < poolFull && p.ctx.Err() == nil
	if check { // stop checking after poolFull ids even if the pool never fills, because each check reads all transactional ids
		p.passed += len(ids)
		p.renewed = p.renewed || p.passed < poolFull
	}
	if !more {
		p.refilling = false
	}
	if err != nil && p.renewed {
		time.AfterFunc(checkRetry, p.retryCheck)
	}
	p.mu.Unlock()
	if logNow {
		p.log.Warn().Err(err).Msg("the broker gives out no producer ids: new transactional producers must try again")
	}
	for i, reply := range served {
		if i < len(given) {
			reply(given[i], nil)
		} else {
			reply(0, fmt.Errorf("%w: no producer id: %w", ErrLoading, err))
		}
	}
	return more
}

// fetch gets about n ids, or an error. If producers are waiting, it returns as soon as it has any ids. Getting all n could take
// long, because a request quota can delay each id by a second.
func (p *idPool) fetch(n int) (ids []txn.ProducerID, err error) {
	for len(ids) < n {
		p.mu.Lock()
		waiting := len(p.waiting)
		p.mu.Unlock()
		if waiting > 0 && len(ids) > 0 {
			break
		}
		fresh, err := p.source.Fresh(p.ctx, max(1, waiting))
		if err != nil || len(fresh) == 0 {
			if len(ids) > 0 {
				break
			}
			return nil, cmp.Or(err, errors.New("the broker returned none"))
		}
		ids = append(ids, fresh...)
	}
	return ids, nil
}

func (p *idPool) count() (ready int, totalFresh int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.ready), p.totalFresh
}

// close ends all waiting calls with ErrNotCoordinator.
func (p *idPool) close() {
	p.mu.Lock()
	p.cancel()
	p.mu.Unlock()
	p.done.Wait()
	p.mu.Lock()
	waiting := p.waiting
	p.waiting = nil
	p.mu.Unlock()
	for _, reply := range waiting {
		reply(0, ErrNotCoordinator)
	}
}
