package coordinator

import (
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/internal/setaside"
	"github.com/kcoord/kcoord/coordinator/machine"
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/storage/memlog"
	"github.com/kcoord/kcoord/test/helpers/slow"
)

// openWith opens a node whose Options.IdleMemory is the argument memory. The second result counts how often groups and
// transactional ids are loaded.
func openWith(t *testing.T, b *memlog.Backend, memory int64) (*Node, *atomic.Int64) {
	t.Helper()
	loads := new(atomic.Int64)
	b.OnLoad(func(_ string, read int) error {
		if read == 0 {
			loads.Add(1)
		}
		return nil
	})
	n, err := Open(Options{
		Backend: b, Shards: 4, TxnShards: 4, Log: zerolog.Nop(), IdleMemory: memory,
		Group: group.Config{MetadataMaxChars: 4096, Retention: 24 * time.Hour, RetentionCheckInterval: time.Hour},
		Txn:   txn.Config{MaxTimeout: time.Hour, AbortInterval: time.Hour, Expiration: 24 * time.Hour, RemoveInterval: time.Hour, TransactionVersion: 2},
	})
	if err != nil {
		t.Fatal(err)
	}
	return n, loads
}

// TestIdleMemory reads many groups once, and then many long ids that do not exist. The node must evict the groups and
// ids that were not used for the longest time, from all shards.
func TestIdleMemory(t *testing.T) {
	const limit, groups = 30_000, 100
	synctest.Test(t, func(t *testing.T) {
		b := memlog.New(Index)
		n, _ := openWith(t, b, 1<<20)
		for i := range groups {
			do[*kmsg.OffsetCommitResponse](t, n, commit(fmt.Sprint("g", i), "t", int64(i)))
		}
		n.Close()
		b = b.Crash()
		defer b.Close()
		n, loads := openWith(t, b, limit)
		defer n.Close()
		check := func(what string) {
			t.Helper()
			synctest.Wait()
			if idle := n.Stats().Idle; idle > limit || idle < limit/2 {
				t.Errorf("%s: %d idle bytes are in memory; the limit is %d", what, idle, limit)
			}
		}
		for i := range groups {
			time.Sleep(time.Second)
			if got := offset(t, n, fmt.Sprint("g", i), "t"); got != int64(i) {
				t.Fatalf("g%d: %d", i, got)
			}
		}
		check("groups")
		loads.Store(0)
		offset(t, n, fmt.Sprint("g", groups-1), "t")
		if loads.Load() > 0 {
			t.Error("the group that was used last is not in memory")
		}
		for i := range 100 {
			time.Sleep(time.Second)
			offset(t, n, fmt.Sprint("no-group-", i, strings.Repeat("x", 5000)), "t")
		}
		check("unknown groups")
		for i := range 100 {
			time.Sleep(time.Second)
			end := kmsg.NewPtrEndTxnRequest()
			end.TransactionalID = fmt.Sprint("no-id-", i, strings.Repeat("x", 5000))
			n.Txn(txn.End{EndTxnRequest: end, TransactionVersion: 2}, func(txn.Response, error) {})
		}
		check("unknown transactional ids")
	})
}

// TestLargeGroupsInOneShard alternately commits to two groups of 10,000 offsets in the same shard. Both must stay in
// memory.
func TestLargeGroupsInOneShard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := memlog.New(Index)
		defer b.Close()
		n, loads := openWith(t, b, 0)
		defer n.Close()
		ids := []string{"g0"}
		for i := 1; len(ids) < 2; i++ {
			if id := fmt.Sprint("g", i); ShardOf(id, 4) == ShardOf("g0", 4) {
				ids = append(ids, id)
			}
		}
		for _, id := range ids {
			do[*kmsg.OffsetCommitResponse](t, n, wideCommit(id, "t", 10_000))
		}
		loads.Store(0)
		for i := range 10 {
			time.Sleep(time.Second)
			do[*kmsg.OffsetCommitResponse](t, n, commit(ids[i%2], "t", int64(i)))
		}
		if got := loads.Load(); got > 0 {
			t.Errorf("%d loads", got)
		}
	})
}

// TestRetentionCheckAfterStart lets the first retention check load every stored group. It must load each one once and
// leave none in memory. The next check must not load them again, because the machine knows when their offsets expire.
func TestRetentionCheckAfterStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := memlog.New(Index)
		n, _ := openWith(t, b, 0)
		const groups = 1000
		for i := range groups {
			do[*kmsg.OffsetCommitResponse](t, n, commit(fmt.Sprint("g", i), "t", 1))
		}
		n.Close()
		b = b.Crash()
		defer b.Close()
		n, loads := openWith(t, b, 0)
		defer n.Close()
		for _, want := range []int64{groups, groups} {
			time.Sleep(n.o.Group.RetentionCheckInterval + time.Minute)
			if got, idle := loads.Load(), n.Stats().Idle; got != want || idle != 0 {
				t.Fatalf("%d loads, %d idle bytes are in memory", got, idle)
			}
		}
		time.Sleep(n.o.Group.Retention)
		if all := n.Stats().Groups[group.Kind{Protocol: "classic", State: "Empty"}]; all != 0 {
			t.Errorf("%d groups have not expired", all)
		}
	})
}

// TestSlowRetentionCheck lets the reading of groups take much longer than the interval between retention checks. Each
// group must be read about once. Unreadable groups must not stop the others from expiring.
func TestSlowRetentionCheck(t *testing.T) {
	const groups, unreadable = 2000, 400
	synctest.Test(t, func(t *testing.T) {
		b := memlog.New(Index)
		n, _ := openWith(t, b, 1<<20)
		for i := range groups {
			do[*kmsg.OffsetCommitResponse](t, n, commit(fmt.Sprintf("g%04d", i), "t", 1))
		}
		n.Close()
		b = b.Crash()
		defer b.Close()
		time.Sleep(25 * time.Minute)
		n, _ = openWith(t, b, 1<<20)
		defer n.Close()
		b.OnLoad(func(id string, read int) error {
			if read == 0 {
				time.Sleep(10 * time.Millisecond)
			}
			if id < fmt.Sprintf("g%04d", unreadable) {
				return errors.New("injected")
			}
			return nil
		})
		n.Configure(group.Config{Retention: 24 * time.Minute, RetentionCheckInterval: time.Second})
		longest := 0
		for range slow.Pick(5, 30) * 60 {
			time.Sleep(time.Second)
			n.checks.mu.Lock()
			longest = max(longest, len(n.checks.queue))
			n.checks.mu.Unlock()
		}
		if expired := n.Stats().Counters.GroupsExpired; expired != groups-unreadable || longest > groups/4 {
			t.Errorf("%d groups have expired, and up to %d checks have waited", expired, longest)
		}
	})
}

// TestExpiryLoadsEachGroupOnce has checks that wait for several intervals.
func TestExpiryLoadsEachGroupOnce(t *testing.T) {
	const groups = 200
	synctest.Test(t, func(t *testing.T) {
		b := memlog.New(Index)
		n, _ := openWith(t, b, 1<<20)
		for i := range groups {
			do[*kmsg.OffsetCommitResponse](t, n, commit(fmt.Sprint("g", i), "t", 1))
		}
		n.Close()
		b = b.Crash()
		defer b.Close()
		time.Sleep(25 * time.Minute)
		n, _ = openWith(t, b, 1<<20)
		defer n.Close()
		b.OnLoad(func(string, int) error { time.Sleep(5 * time.Millisecond); return nil })
		n.Configure(group.Config{Retention: 24 * time.Minute, RetentionCheckInterval: 100 * time.Millisecond})
		time.Sleep(2 * time.Minute)
		if s := n.Stats(); s.Counters.GroupsExpired != groups || s.Misses != groups {
			t.Errorf("%d groups have expired after %d loads", s.Counters.GroupsExpired, s.Misses)
		}
	})
}

// TestScansKeepGroupsInUse fills the limit with groups that are in use, and then reads ten times as many other groups for
// each kind of background work.
func TestScansKeepGroupsInUse(t *testing.T) {
	const inUse, stored = 20, 200
	synctest.Test(t, func(t *testing.T) {
		b := memlog.New(Index)
		n, _ := openWith(t, b, 0)
		commitTo := func(groups int) {
			for i := range groups {
				time.Sleep(time.Second)
				do[*kmsg.OffsetCommitResponse](t, n, commit(fmt.Sprint("g", 1000+i), "t", 1))
			}
		}
		commitTo(inUse)
		limit := n.Stats().Idle * 101 / 100
		commitTo(stored)
		n.Close()
		b = b.Crash()
		defer b.Close()
		n, loads := openWith(t, b, limit)
		defer n.Close()
		commitTo(inUse)
		each := func(request func(id string) group.Request) func() {
			return func() {
				for i := range stored {
					n.StoredGroup(request(fmt.Sprint("g", 1000+i)), func(group.Response, error) {})
				}
			}
		}
		for name, scan := range map[string]func(){
			"listing":   func() { n.EachGroup(group.List{}, func([]group.Response, error) {}) },
			"expiry":    func() { time.Sleep(n.o.Group.RetentionCheckInterval) },
			"mirror":    each(func(id string) group.Request { return group.Copy{Group: id} }),
			"downgrade": each(func(id string) group.Request { return machine.Rewrite{ID: id} }),
			"deleted topic": each(func(id string) group.Request {
				return setaside.Remove{Group: id, Topics: map[string][16]byte{"other": {}}}
			}),
		} {
			scan()
			synctest.Wait()
			loads.Store(0)
			commitTo(inUse)
			if s := n.Stats(); loads.Load() > 0 || s.Evictions > 0 || s.Idle > limit {
				t.Errorf("after %s: %d loads, %d evictions, %d of %d bytes", name, loads.Load(), s.Evictions, s.Idle, limit)
			}
		}
		misses := n.Stats().Misses
		commitTo(stored)
		if s := n.Stats(); s.Evictions < stored-inUse || s.Misses-misses != stored-inUse {
			t.Errorf("%d misses and %d evictions after commits to all groups", s.Misses-misses, s.Evictions)
		}
	})
}

// TestUnknownNamesStaySmall checks that names without records cannot fill a large limit.
func TestUnknownNamesStaySmall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := memlog.New(Index)
		defer b.Close()
		n, loads := openWith(t, b, 1<<30)
		defer n.Close()
		do[*kmsg.OffsetCommitResponse](t, n, commit("stored", "t", 1))
		for i := range 1500 {
			time.Sleep(time.Second)
			offset(t, n, fmt.Sprint(i, strings.Repeat("x", 30_000)), "t")
		}
		synctest.Wait()
		loads.Store(0)
		offset(t, n, "stored", "t")
		if loads.Load() > 0 || n.Stats().Idle > 33<<20 {
			t.Errorf("%d loads, %d idle bytes", loads.Load(), n.Stats().Idle)
		}
	})
}
