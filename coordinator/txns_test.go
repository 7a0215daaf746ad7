package coordinator

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/coordinator/txn/marker"
	"github.com/kcoord/kcoord/internal/wait"
	"github.com/kcoord/kcoord/storage/memlog"
	"github.com/kcoord/kcoord/test/helpers/slow"
)

// fakeCluster is a fake cluster that gives out producer ids and accepts markers.
type fakeCluster struct {
	mu   sync.Mutex
	next txn.ProducerID
	away bool
	// starting makes the next request for ids fail. A new broker refuses its first request, because it has no ids yet
	// and must request some itself.
	starting bool
	given    map[txn.ProducerID]bool
	markers  []string
}

func (c *fakeCluster) Fresh(_ context.Context, n int) ([]txn.ProducerID, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.away || c.starting {
		c.starting = false
		return nil, errors.New("away")
	}
	var ids []txn.ProducerID
	for range n {
		c.next++
		ids = append(ids, c.next)
	}
	return ids, nil
}

func (c *fakeCluster) Route(_ context.Context, topics []string) (map[string]marker.Route, error) {
	out := map[string]marker.Route{}
	for _, t := range topics {
		out[t] = marker.Route{Leaders: map[int32]int32{0: 1, 1: 1, 2: 1, 3: 1}}
	}
	return out, nil
}

func (c *fakeCluster) Write(_ context.Context, _ int32, req *kmsg.WriteTxnMarkersRequest) (*kmsg.WriteTxnMarkersResponse, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.away {
		return nil, errors.New("away")
	}
	resp := kmsg.NewPtrWriteTxnMarkersResponse()
	for _, m := range req.Markers {
		rm := kmsg.WriteTxnMarkersResponseMarker{ProducerID: m.ProducerID}
		for _, t := range m.Topics {
			rt := kmsg.WriteTxnMarkersResponseMarkerTopic{Topic: t.Topic}
			for _, p := range t.Partitions {
				c.markers = append(c.markers, fmt.Sprintf("%s-%d %d/%d commit=%t", t.Topic, p, m.ProducerID, m.ProducerEpoch, m.Committed))
				rt.Partitions = append(rt.Partitions, kmsg.WriteTxnMarkersResponseMarkerTopicPartition{Partition: p})
			}
			rm.Topics = append(rm.Topics, rt)
		}
		resp.Markers = append(resp.Markers, rm)
	}
	return resp, nil
}

func openTxns(t *testing.T, b *memlog.Backend, c interface {
	ProducerIDs
	marker.Brokers
}) *Node {
	t.Helper()
	n, err := Open(Options{
		Backend: b, Shards: 4, TxnShards: 4, Log: zerolog.Nop(), ProducerIDs: c, Brokers: c,
		Group: group.Config{
			MinSessionTimeout: 6 * time.Second, MaxSessionTimeout: time.Hour, MaxSize: 100, MetadataMaxChars: 4096,
			Retention: 1000 * time.Hour, RetentionCheckInterval: time.Hour, LegacyTxnCommit: group.AllowLegacy,
		},
		Txn: txn.Config{MaxTimeout: time.Hour, AbortInterval: time.Second, Expiration: 1000 * time.Hour, RemoveInterval: time.Hour, TransactionVersion: 2},
	})
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// txnAsk sends a request and waits for the response. If failed is true, the request ended with an error, but it may
// have taken effect.
func txnAsk[T any](n *Node, req txn.Request) (resp T, failed bool) {
	r, err := wait.Reply(context.Background(), func(reply func(txn.Response, error)) { n.Txn(req, reply) })
	if err != nil {
		return resp, true
	}
	return r.(T), false
}

func initialise(n *Node, id string) (*kmsg.InitProducerIDResponse, bool) {
	req := kmsg.NewPtrInitProducerIDRequest()
	req.TransactionalID, req.TransactionTimeoutMillis, req.ProducerID, req.ProducerEpoch = &id, 30_000, -1, -1
	return txnAsk[*kmsg.InitProducerIDResponse](n, txn.Init{InitProducerIDRequest: req})
}

func commitIn(n *Node, id string, p *kmsg.InitProducerIDResponse, groupID string, offset int64) (code int16, failed bool) {
	req := kmsg.NewPtrTxnOffsetCommitRequest()
	req.TransactionalID, req.Group, req.ProducerID, req.ProducerEpoch = id, groupID, p.ProducerID, p.ProducerEpoch
	req.Topics = []kmsg.TxnOffsetCommitRequestTopic{{Topic: "t", Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: offset, LeaderEpoch: -1}}}}
	type answer struct {
		r   group.TxnCommitted
		err error
	}
	ch := make(chan answer, 1)
	n.CommitInTxn(TxnCommit{TxnCommit: group.TxnCommit{TxnOffsetCommitRequest: req, HasMember: true}, Implicit: true}, func(r group.TxnCommitted, err error) { ch <- answer{r, err} })
	a := <-ch
	if a.err != nil {
		return 0, true
	}
	return a.r.Topics[0].Partitions[0].ErrorCode, false
}

func endOf(n *Node, id string, p *kmsg.InitProducerIDResponse, commit bool) (*kmsg.EndTxnResponse, bool) {
	req := kmsg.NewPtrEndTxnRequest()
	req.TransactionalID, req.ProducerID, req.ProducerEpoch, req.Commit = id, p.ProducerID, p.ProducerEpoch, commit
	return txnAsk[*kmsg.EndTxnResponse](n, txn.End{EndTxnRequest: req, TransactionVersion: 2})
}

// stableOffset waits until no offset of the group is pending, and returns the committed offset.
func stableOffset(t *testing.T, n *Node, groupID string) int64 {
	t.Helper()
	for range 600 {
		req := kmsg.NewOffsetFetchRequestGroup()
		req.Group, req.MemberEpoch = groupID, -1
		req.Topics = []kmsg.OffsetFetchRequestGroupTopic{{Topic: "t", Partitions: []int32{0}}}
		resp := do[*kmsg.OffsetFetchResponseGroup](t, n, group.Fetch{OffsetFetchRequestGroup: &req, RequireStable: true})
		if p := resp.Topics[0].Partitions[0]; p.ErrorCode == 0 {
			return p.Offset
		}
		time.Sleep(100 * time.Millisecond) // in fake time
	}
	t.Fatalf("offsets of %s stay pending", groupID)
	return 0
}

// app is an application with a transactional producer. It remembers which offsets may be committed.
type app struct {
	id, group string
	p         *kmsg.InitProducerIDResponse // nil: the app must initialise its id
	open      int64                        // the offset in its open transaction; 0: none
	possible  []int64                      // offsets that may be committed; several if a reply was lost
	seq       int64
}

// TestTransactionsWithCrashes runs random transactions of several producers, with crashes, failing disks, timeouts and
// unavailable brokers. No offset of a committed transaction may be lost, none of an aborted one may be visible, no
// transaction may stay open, and no producer id may be given out twice.
func TestTransactionsWithCrashes(t *testing.T) {
	seeds := slow.Pick[uint64](20, 150)
	for seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { playTransactions(t, rand.New(rand.NewPCG(seed, 1))) })
		})
	}
}

func playTransactions(t *testing.T, r *rand.Rand) {
	c := &fakeCluster{given: map[txn.ProducerID]bool{}}
	b := memlog.New(Index)
	n := openTxns(t, b, c)
	apps := []*app{{id: "x", group: "g", possible: []int64{-1}}, {id: "y", group: "h", possible: []int64{-1}}, {id: "z", group: "i", possible: []int64{-1}}}
	crash := func() {
		old, was := n, b
		b = was.Crash()
		old.Close()
		was.Close()
		n = openTxns(t, b, c)
	}
	allLost := func() {
		for _, a := range apps {
			a.reset()
		}
	}
	delaysLazy := r.IntN(2) == 0
	for range 60 {
		if delaysLazy {
			b.DelayLazy() // again after each crash
		}
		a := apps[r.IntN(len(apps))]
		switch k := r.IntN(20); {
		case k < 14:
			a.step(t, n, c, r)
		case k == 14:
			crash()
			allLost()
		case k == 15: // crash during a request
			b.Hold()
			done := make(chan struct{})
			at := n
			go func() { a.step(t, at, c, r); close(done) }()
			synctest.Wait()
			crash()
			<-done
			allLost()
		case k == 16:
			b.FailNext(errors.New("injected"), r.IntN(2) == 0)
		case k == 17:
			time.Sleep(time.Duration(r.IntN(40)) * time.Second)
		default:
			c.mu.Lock()
			c.away = k == 18
			c.mu.Unlock()
		}
	}
	c.mu.Lock()
	c.away = false
	c.mu.Unlock()
	time.Sleep(2 * time.Minute) // open transactions time out
	for _, a := range apps {
		a.p = nil
		for a.p == nil {
			a.begin(t, n, c)
		}
		if got := stableOffset(t, n, a.group); !slices.Contains(a.possible, got) {
			t.Errorf("%s: offset %d instead of one of %v", a.group, got, a.possible)
		}
	}
	if s := n.TxnStats(); s.Waiting != 0 {
		t.Errorf("%d transactions wait for markers", s.Waiting)
	}
	n.Close()
	b.Close()
}

// reset makes the app initialise again. That aborts its open transaction.
func (a *app) reset() { a.p, a.open = nil, 0 }

func (a *app) step(t *testing.T, n *Node, c *fakeCluster, r *rand.Rand) {
	switch {
	case a.p == nil:
		a.begin(t, n, c)
	case a.open == 0 || r.IntN(3) == 0:
		a.seq++
		code, failed := commitIn(n, a.id, a.p, a.group, a.seq)
		switch {
		case failed:
			a.reset()
		case code == 0:
			a.open = a.seq
		case code == 51 || code == 14 || code == 16: // retry later
		case code == 90 || code == 47: // the transaction timed out, which fenced the producer
			a.reset()
		default:
			t.Errorf("%s: TxnOffsetCommit: %d", a.id, code)
		}
	default:
		a.end(t, n, r.IntN(3) > 0)
	}
}

func (a *app) end(t *testing.T, n *Node, commit bool) {
	offset := a.open
	if commit { // it may be committed from now on, even if the reply is lost
		a.possible = append(a.possible, offset)
	}
	resp, failed := endOf(n, a.id, a.p, commit)
	switch {
	case failed:
		a.reset()
	case resp.ErrorCode == 0:
		a.open = 0
		if commit {
			a.possible = []int64{offset}
		} else {
			a.possible = slices.DeleteFunc(a.possible, func(o int64) bool { return o == offset })
		}
		a.p = &kmsg.InitProducerIDResponse{ProducerID: resp.ProducerID, ProducerEpoch: resp.ProducerEpoch}
	case resp.ErrorCode == 90 || resp.ErrorCode == 47: // the transaction had already timed out
		a.possible = slices.DeleteFunc(a.possible, func(o int64) bool { return o == offset })
		a.reset()
	case resp.ErrorCode == 51, resp.ErrorCode == 14: // nothing has changed
		a.possible = slices.DeleteFunc(a.possible, func(o int64) bool { return o == offset })
	default:
		t.Errorf("%s: EndTxn: %d", a.id, resp.ErrorCode)
	}
}

func (a *app) begin(t *testing.T, n *Node, c *fakeCluster) {
	for range 200 {
		resp, failed := initialise(n, a.id)
		switch {
		case failed:
			return
		case resp.ErrorCode == 0:
			a.p = resp
			c.mu.Lock()
			if id := txn.ProducerID(resp.ProducerID); resp.ProducerEpoch == 0 && c.given[id] {
				t.Errorf("producer id %d was given out twice", id)
			} else {
				c.given[id] = true
			}
			c.mu.Unlock()
			// All earlier transactions are decided, but a reply may have been lost.
			if got := stableOffset(t, n, a.group); !slices.Contains(a.possible, got) {
				t.Errorf("%s: offset %d instead of one of %v", a.group, got, a.possible)
			} else {
				a.possible = []int64{got}
			}
			return
		case resp.ErrorCode != 51 && resp.ErrorCode != 14:
			t.Errorf("%s: InitProducerId: %d", a.id, resp.ErrorCode)
			return
		}
		time.Sleep(100 * time.Millisecond) // in fake time
	}
	t.Errorf("%s: InitProducerId must be retried forever", a.id)
}

// A marker that reached the group before the offsets would leave them pending forever.
func TestMarkersWaitForCommitsInFlight(t *testing.T) {
	var c inFlightCommits
	var order []string
	send := func(producer int64, name string) {
		c.send(producer, func() { order = append(order, name) })
	}
	send(1, "no commits")
	first, second := c.begin(1), c.begin(1)
	send(1, "marker")
	send(2, "other producer")
	late := c.begin(1) // the transaction is already decided
	send(1, "marker again")
	c.end(1, first)
	order = append(order, "one commit is in flight")
	c.end(1, second)
	later := c.begin(1)
	c.end(1, late)
	c.end(1, later)
	if want := []string{"no commits", "other producer", "one commit is in flight", "marker", "marker again"}; !slices.Equal(order, want) {
		t.Errorf("%v, want %v", order, want)
	}
	if len(c.batches) != 0 {
		t.Errorf("%d producers are left", len(c.batches))
	}
}

// An early commit of the next transaction waits until the previous transaction is complete. The markers of the previous
// transaction must not wait for this commit.
func TestCommitsAndMarkersDoNotWaitForEachOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := memlog.New(Index)
		n := openTxns(t, b, &fakeCluster{})
		defer func() { n.Close(); b.Close() }()
		p, _ := initialise(n, "x")
		if code, _ := commitIn(n, "x", p, "g", 1); code != 0 {
			t.Fatal(code)
		}
		b.Hold()
		ended := make(chan int16)
		go func() {
			r, _ := endOf(n, "x", p, true)
			ended <- r.ErrorCode
		}()
		synctest.Wait() // the transaction is decided, and its marker is not sent yet
		next := *p
		next.ProducerEpoch++
		began, done := time.Now(), make(chan int16)
		go func() {
			code, _ := commitIn(n, "x", &next, "g", 2)
			done <- code
		}()
		synctest.Wait()
		b.Release(-1)
		if code := <-ended; code != 0 {
			t.Errorf("EndTxn: code %d", code)
		}
		if code, took := <-done, time.Since(began); code != 0 || took >= maxRetryTime {
			t.Errorf("the next commit: code %d after %s", code, took)
		}
		endOf(n, "x", &next, true)
		if at := stableOffset(t, n, "g"); at != 2 {
			t.Errorf("the group's offset is %d", at)
		}
	})
}

// Without a broker, new producers must try again. When the broker is back, each producer gets its own id.
func TestProducerIDsWhileTheBrokerIsAway(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &fakeCluster{away: true}
		b := memlog.New(Index)
		n := openTxns(t, b, c)
		defer func() { n.Close(); b.Close() }()
		n.Txn(initOf("x"), func(_ txn.Response, err error) {
			if !errors.Is(err, ErrLoading) {
				t.Errorf("InitProducerId returned %v", err)
			}
		})
		synctest.Wait()
		c.mu.Lock()
		c.away = false
		c.mu.Unlock()
		seen := map[int64]bool{}
		for i := range 200 {
			resp, failed := initialise(n, fmt.Sprint("x", i))
			if failed || resp.ErrorCode != 0 || seen[resp.ProducerID] {
				t.Fatalf("%+v, failed: %t", resp, failed)
			}
			seen[resp.ProducerID] = true
		}
	})
}

func initOf(id string) txn.Init {
	req := kmsg.NewPtrInitProducerIDRequest()
	req.TransactionalID, req.TransactionTimeoutMillis, req.ProducerID, req.ProducerEpoch = &id, 30_000, -1, -1
	return txn.Init{InitProducerIDRequest: req}
}

// Close ends all pending requests.
func TestCloseDuringTransactions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &fakeCluster{}
		b := memlog.New(Index)
		n := openTxns(t, b, c)
		p, _ := initialise(n, "x")
		b.Hold()
		var all sync.WaitGroup
		for range 3 {
			all.Go(func() {
				if _, failed := commitIn(n, "x", p, "g", 1); !failed {
					t.Error("a reply was sent, but nothing was durable")
				}
			})
		}
		synctest.Wait()
		n.Close()
		all.Wait()
		b.Close()
	})
}

// The next transaction begins as soon as the previous one is complete, without a retry by the client. If that takes too
// long, the response is CONCURRENT_TRANSACTIONS, and the client retries.
func TestNextTransactionWaitsForThePreviousOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &fakeCluster{}
		b := memlog.New(Index)
		n := openTxns(t, b, c)
		defer func() { n.Close(); b.Close() }()
		p, _ := initialise(n, "x")
		add := func(epoch int16) (int16, time.Duration) {
			began := time.Now()
			r, _ := txnAsk[txn.Result](n, txn.AddImplicit{
				TransactionalID: "x", Producer: txn.Producer{ID: txn.ProducerID(p.ProducerID), Epoch: txn.Epoch(epoch)},
				Topics: []txn.Topic{{Name: "t", Partitions: []int32{0}}},
			})
			return r.Code, time.Since(began)
		}
		if code, _ := add(0); code != 0 {
			t.Fatal(code)
		}
		c.mu.Lock()
		c.away = true
		c.mu.Unlock()
		if r, _ := endOf(n, "x", p, true); r.ErrorCode != 0 {
			t.Fatal(r.ErrorCode)
		}
		if code, took := add(1); code != 51 || took != maxRetryTime {
			t.Errorf("without a broker: code %d after %s", code, took)
		}
		c.mu.Lock()
		c.away = false
		c.mu.Unlock()
		time.Sleep(2 * time.Second) // until the markers are sent again
		if code, took := add(1); code != 0 || took > time.Millisecond {
			t.Errorf("with the broker: code %d after %s", code, took)
		}
		n.retries.mu.Lock()
		defer n.retries.mu.Unlock()
		if len(n.retries.byID) != 0 {
			t.Error("requests are still queued")
		}
	})
}

func TestExpiredIDsLeaveMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := memlog.New(Index)
		defer b.Close()
		n := openTxns(t, b, new(fakeCluster))
		defer n.Close()
		n.LimitTxns(time.Hour, time.Hour)
		const ids = 100
		for i := range ids {
			initialise(n, fmt.Sprint("id-", i))
		}
		time.Sleep(3 * time.Hour)
		synctest.Wait()
		if expired, idle := n.TxnStats().Counters.Expired, n.Stats().Idle; expired != ids || idle > 0 {
			t.Errorf("%d of %d ids have expired, and %d bytes are still in memory", expired, ids, idle)
		}
	})
}

func TestWrongDateExpiresNoID(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, c := memlog.New(Index), new(fakeCluster)
		defer b.Close()
		n := openTxns(t, b, c)
		initialise(n, "id")
		n.Close()
		time.Sleep(365 * 24 * time.Hour)
		n = openTxns(t, b, c)
		defer n.Close()
		n.LimitTxns(time.Hour, 3*time.Hour)
		for want := range int64(2) {
			time.Sleep(150 * time.Minute)
			if got := n.TxnStats().Counters.Expired; got != want {
				t.Errorf("%d ids have expired, want %d", got, want)
			}
		}
	})
}
