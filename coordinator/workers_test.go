package coordinator

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kcoord/kcoord/coordinator/internal/shards"
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/storage/memlog"
)

// TestSlowLoadDelaysOnlyItsGroup commits offsets in a transaction to a group that takes a minute to load. Transactions
// of other groups in the same shard must not wait for it.
func TestSlowLoadDelaysOnlyItsGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := memlog.New(Index)
		c := &fakeCluster{given: map[txn.ProducerID]bool{}}
		n := openTxns(t, b, c)
		do[any](t, n, commit("cold", "t", 0))
		n.Close()
		n = openTxns(t, b, c)
		defer func() { n.Close(); b.Close() }()
		other := ""
		for i := 0; other == ""; i++ {
			if id := fmt.Sprint("g", i); ShardOf(id, 4) == ShardOf("cold", 4) {
				other = id
			}
		}
		b.OnLoad(func(id string, _ int) error {
			if id == "cold" {
				time.Sleep(time.Minute)
			}
			return nil
		})
		began, done := time.Now(), make(chan struct{})
		go func() {
			p, _ := initialise(n, "x")
			if code, _ := commitIn(n, "x", p, "cold", 1); code != 0 || time.Since(began) < time.Minute {
				t.Errorf("the cold group: code %d after %v", code, time.Since(began))
			}
			close(done)
		}()
		time.Sleep(time.Second)
		p, _ := initialise(n, "y")
		if code, _ := commitIn(n, "y", p, other, 1); code != 0 {
			t.Errorf("the other group: code %d", code)
		}
		if resp, _ := endOf(n, "y", p, true); resp.ErrorCode != 0 {
			t.Errorf("its transaction ends with code %d", resp.ErrorCode)
		}
		if got := stableOffset(t, n, other); got != 1 || time.Since(began) > 2*time.Second {
			t.Errorf("its offset is %d after %v", got, time.Since(began))
		}
		<-done
	})
}

func TestAdjustAllPassesABusyShard(t *testing.T) {
	b := memlog.New(Index)
	n := openTxns(t, b, &fakeCluster{given: map[txn.ProducerID]bool{}})
	defer func() { n.Close(); b.Close() }()
	reachedLast := make(chan struct{})
	n.groups.AdjustAll(func(partition int, _ shards.GroupMachine) {
		switch partition {
		case 0:
			select {
			case <-reachedLast:
			case <-time.After(time.Minute):
				t.Error("the last shard waits for the first")
			}
		case len(n.groups) - 1:
			close(reachedLast)
		}
	})
}
