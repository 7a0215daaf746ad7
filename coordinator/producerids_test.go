package coordinator

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/rs/zerolog"

	"github.com/kcoord/kcoord/coordinator/txn"
)

// slowIDs gives out the ids that the test sends to it.
type slowIDs chan txn.ProducerID

func (s slowIDs) Fresh(ctx context.Context, n int) (ids []txn.ProducerID, err error) {
	for range n {
		select {
		case id := <-s:
			ids = append(ids, id)
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	return ids, nil
}

func TestProducerWaitsForOneIDOnly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source := make(slowIDs)
		p := newIDPool(source, func(ids []txn.ProducerID) ([]txn.ProducerID, error) { return ids, nil }, zerolog.Nop())
		defer p.close()
		for id := txn.ProducerID(1); id <= 2*poolFull; id++ {
			var got atomic.Int64
			p.take(func(id txn.ProducerID, _ error) { got.Store(int64(id)) })
			source <- id
			synctest.Wait()
			if got.Load() != int64(id) {
				t.Fatalf("the broker has given out id %d, and the producer has %d", id, got.Load())
			}
		}
	})
}

// A check reads all transactional ids, so it must end even if the pool never becomes full.
func TestBusyPoolStopsChecking(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source := make(slowIDs)
		var checked atomic.Int64
		p := newIDPool(source, func(ids []txn.ProducerID) ([]txn.ProducerID, error) { checked.Add(int64(len(ids))); return ids, nil }, zerolog.Nop())
		defer p.close()
		for range 2 {
			for id := range txn.ProducerID(5 * poolFull) {
				p.take(func(txn.ProducerID, error) {})
				source <- id
				synctest.Wait()
			}
			if n := checked.Swap(0); n != poolFull {
				t.Fatalf("%d ids were checked", n)
			}
			p.renew()
			source <- 0 // it was requested before
			synctest.Wait()
		}
	})
}
