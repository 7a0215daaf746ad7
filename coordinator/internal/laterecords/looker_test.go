package laterecords

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/coordinator/txn/marker"
)

// slowBrokers take a second for a survey, and have no open records.
type slowBrokers struct {
	marker.Brokers
	surveys atomic.Int32
}

func (b *slowBrokers) Survey(context.Context, txn.Topics) (marker.Survey, error) {
	b.surveys.Add(1)
	time.Sleep(time.Second)
	return marker.Survey{}, nil
}

func TestSweepsShareTheirSurveys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var brokers slowBrokers
		var clean atomic.Int32
		l := New(t.Context(), Options{Brokers: &brokers, Epoch: func() int32 { return 0 }, Report: func(r txn.Request, reply func(error)) {
			clean.Add(int32(r.(txn.Looked).Clean.Len()))
			reply(nil)
		}})
		start := func(i int32, isAwaited bool) {
			doubt := txn.Doubt{Topics: txn.Topics{{Name: "t", Partitions: []int32{i}}}}
			l.Start(txn.Look{TransactionalID: fmt.Sprint(i), Doubt: doubt, IsAwaited: isAwaited})
			synctest.Wait()
		}
		for i := range int32(1000) {
			start(i, false)
		}
		start(1000, true)
		time.Sleep(1500 * time.Millisecond)
		if l.IsLooking("1000") {
			t.Error("a request waits for the sweeps")
		}
		time.Sleep(time.Second)
		if clean.Load() != 1001 || brokers.surveys.Load() != 3 {
			t.Errorf("%d partitions are clean after %d surveys", clean.Load(), brokers.surveys.Load())
		}
	})
}
