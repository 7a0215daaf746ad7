package coordinator

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/coordinator/txn/marker"
	"github.com/kcoord/kcoord/storage/memlog"
	"github.com/kcoord/kcoord/storage/pebblelog"
)

// remembering is a cluster whose brokers report what producers have written.
type remembering struct {
	fakeCluster
	written []marker.ProducerState
	err     error
}

func (r *remembering) Producers(context.Context) ([]marker.ProducerState, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.written, r.err
}

func (r *remembering) set(written []marker.ProducerState, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.written, r.err = written, err
}

// sent returns the markers that the brokers have received since the last call.
func (r *remembering) sent() []string {
	synctest.Wait()
	r.mu.Lock()
	defer r.mu.Unlock()
	defer func() { r.markers = nil }()
	return r.markers
}

func wrote(p *kmsg.InitProducerIDResponse, later int16, last int64, open ...txn.Topic) marker.ProducerState {
	return marker.ProducerState{Producer: txn.Producer{ID: txn.ProducerID(p.ProducerID), Epoch: txn.Epoch(p.ProducerEpoch + later)}, Last: time.UnixMilli(last), Open: open}
}

func begun(t *testing.T, n *Node, id string) *kmsg.InitProducerIDResponse {
	t.Helper()
	for range 100 {
		resp, lost := initialise(n, id)
		if !lost && resp.ErrorCode == 0 {
			return resp
		}
		time.Sleep(100 * time.Millisecond) // in fake time
	}
	t.Fatalf("%s: InitProducerId must be retried forever", id)
	return nil
}

func write(t *testing.T, n *Node, id string, p *kmsg.InitProducerIDResponse, topic string) int16 {
	t.Helper()
	r, lost := txnAsk[txn.Result](n, txn.AddImplicit{
		TransactionalID: id, Producer: txn.Producer{ID: txn.ProducerID(p.ProducerID), Epoch: txn.Epoch(p.ProducerEpoch)}, Topics: []txn.Topic{{Name: topic, Partitions: []int32{0}}},
	})
	if lost {
		t.Fatalf("%s: no reply", id)
	}
	return r.Code
}

// A restored volume snapshot leaves no note. kcoord detects it because brokers have seen a later epoch of one producer.
// Then it must fence all producers. One of them has the transactional id "quiet". It began after the snapshot and has
// written nothing, so brokers do not know it.
func TestRestoredSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &remembering{fakeCluster: fakeCluster{given: map[txn.ProducerID]bool{}}}
		b := memlog.New(Index)
		n := openTxns(t, b, c)
		busy, quiet, open := begun(t, n, "busy"), begun(t, n, "quiet"), begun(t, n, "open")
		if code := write(t, n, "open", open, "a"); code != 0 {
			t.Fatal(code)
		}
		snapshot := b.Durable()
		zombie := begun(t, n, "quiet")
		n.Close()
		b.Close()

		c.sent()
		c.set([]marker.ProducerState{wrote(busy, 7, 2, txn.Topic{Name: "b", Partitions: []int32{0}}), wrote(open, 0, 1, txn.Topic{Name: "a", Partitions: []int32{0}})}, nil)
		n = openTxns(t, snapshot, c)
		heir := begun(t, n, "quiet")
		if heir.ProducerID == quiet.ProducerID {
			t.Errorf("the new producer has %d/%d, and its predecessor has %d/%d", heir.ProducerID, heir.ProducerEpoch, zombie.ProducerID, zombie.ProducerEpoch)
		}
		if code := write(t, n, "quiet", heir, "a"); code != 0 {
			t.Error(code)
		}
		if resp, _ := endOf(n, "quiet", zombie, true); resp.ErrorCode == 0 {
			t.Error("a zombie has committed the transaction of its successor")
		}
		for id, p := range map[string]*kmsg.InitProducerIDResponse{"busy": busy, "open": open} {
			if code := write(t, n, id, p, "a"); code == 0 {
				t.Errorf("%s: its old producer can still write", id)
			}
			if is := begun(t, n, id); is.ProducerID == p.ProducerID {
				t.Errorf("%s: its new producer has the id of the old one", id)
			}
		}
		if sent, doubts := c.sent(), n.Doubts().InDoubt(); len(sent) > 0 || len(doubts) != 2 {
			t.Errorf("markers %q, in doubt %+v", sent, doubts)
		}
		n.Close()

		// The next start finds no difference.
		c.set([]marker.ProducerState{wrote(heir, 0, 3, txn.Topic{Name: "a", Partitions: []int32{0}})}, nil)
		again := snapshot.Crash()
		n = openTxns(t, again, c)
		if resp, _ := endOf(n, "quiet", heir, true); resp.ErrorCode != 0 {
			t.Errorf("after another start: %d", resp.ErrorCode)
		}
		n.Close()
		again.Close()
		snapshot.Close()
	})
}

// A partition has an open record that the log does not explain. kcoord fences only its producer, and writes no marker.
func TestOpenOnlyAtTheBroker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &remembering{fakeCluster: fakeCluster{given: map[txn.ProducerID]bool{}}}
		b := memlog.New(Index)
		n := openTxns(t, b, c)
		x, y := begun(t, n, "x"), begun(t, n, "y")
		n.Close()
		c.set([]marker.ProducerState{wrote(x, 0, 1, txn.Topic{Name: "a", Partitions: []int32{0}}), wrote(y, 0, 2)}, nil)
		after := b.Crash()
		n = openTxns(t, after, c)
		if next := begun(t, n, "x"); next.ProducerID == x.ProducerID {
			t.Error("x keeps its producer id")
		}
		if next := begun(t, n, "y"); next.ProducerID != y.ProducerID || next.ProducerEpoch != y.ProducerEpoch+1 {
			t.Errorf("y is %d/%d after %d/%d", next.ProducerID, next.ProducerEpoch, y.ProducerID, y.ProducerEpoch)
		}
		if sent, doubts := c.sent(), n.Doubts().InDoubt(); len(sent) > 0 || len(doubts) != 1 || !doubts[0].Topics.Has("a", 0) {
			t.Errorf("markers %q, in doubt %+v", sent, doubts)
		}
		n.Close()
		after.Close()
		b.Close()
	})
}

// Release 0.7.0 did not store all transactions that it left in doubt. Without a declared restore, only the start finds them.
func TestOpenRecordsOfARetiredProducerAreInDoubt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &remembering{fakeCluster: fakeCluster{given: map[txn.ProducerID]bool{}}}
		b := memlog.New(Index)
		defer b.Close()
		n := openTxns(t, b, c)
		x := begun(t, n, "x")
		for _, topic := range []string{"retires the producer", "left"} {
			c.sent()
			n.Close()
			c.set([]marker.ProducerState{wrote(x, 0, 1, txn.Topic{Name: topic, Partitions: []int32{0}})}, nil)
			b = b.Crash()
			defer b.Close()
			n = openTxns(t, b, c)
		}
		defer n.Close()
		if sent, doubts := c.sent(), n.Doubts().InDoubt(); len(sent) > 0 || len(doubts) != 1 || !doubts[0].Topics.Has("left", 0) {
			t.Errorf("markers %q, in doubt %+v", sent, doubts)
		}
	})
}

// Release 0.7.0 gave the markers of an abort of version 1 the next epoch if records might still arrive. The log contains
// the producer's own epoch. This difference must not look like a restore.
func TestMarkersOfTheNextEpochAreNoRestore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &remembering{fakeCluster: fakeCluster{given: map[txn.ProducerID]bool{}}}
		b := memlog.New(Index)
		n := openTxns(t, b, c)
		x := begun(t, n, "x")
		p := txn.Producer{ID: txn.ProducerID(x.ProducerID)}
		add := kmsg.NewAddPartitionsToTxnRequestTransaction()
		add.TransactionalID, add.ProducerID = "x", x.ProducerID
		add.Topics = []kmsg.AddPartitionsToTxnRequestTransactionTopic{{Topic: "a", Partitions: []int32{0}}}
		txnAsk[txn.Response](n, txn.AddPartitions{AddPartitionsToTxnRequestTransaction: &add})
		txnAsk[txn.Response](n, txn.BeginWrite{TransactionalID: "x", Producer: p, Topics: []txn.Topic{{Name: "a", Partitions: []int32{0}}}})
		txnAsk[txn.Response](n, txn.EndWrite{TransactionalID: "x", Producer: p, Unanswered: true})
		end := kmsg.NewPtrEndTxnRequest()
		end.TransactionalID, end.ProducerID = "x", x.ProducerID
		txnAsk[txn.Response](n, txn.End{EndTxnRequest: end, TransactionVersion: 1})
		if got := c.sent(); !slices.Equal(got, []string{fmt.Sprintf("a-0 %d/0 commit=false", x.ProducerID)}) {
			t.Fatalf("markers %q", got)
		}
		n.Close()
		c.set([]marker.ProducerState{wrote(x, 1, 1)}, nil)
		after := b.Crash()
		n = openTxns(t, after, c)
		if next := begun(t, n, "x"); next.ProducerID != x.ProducerID {
			t.Errorf("x is %d/%d after %d/%d", next.ProducerID, next.ProducerEpoch, x.ProducerID, x.ProducerEpoch)
		}
		n.Close()
		after.Close()
		b.Close()
	})
}

// Transactions and markers wait until a broker can be asked. Groups do not wait.
func TestTransactionsWaitForTheBrokers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &remembering{fakeCluster: fakeCluster{given: map[txn.ProducerID]bool{}}}
		b := memlog.New(Index)
		n := openTxns(t, b, c)
		x := begun(t, n, "x")
		c.mu.Lock()
		c.away = true
		c.mu.Unlock()
		if code := write(t, n, "x", x, "a"); code != 0 {
			t.Fatal(code)
		}
		if resp, _ := endOf(n, "x", x, true); resp.ErrorCode != 0 {
			t.Fatal(resp.ErrorCode)
		}
		n.Close()
		c.mu.Lock()
		c.away = false
		c.mu.Unlock()
		c.set(nil, errors.New("the cluster is down"))
		after := b.Crash()
		n = openTxns(t, after, c)
		if _, lost := initialise(n, "x"); !lost {
			t.Error("InitProducerId succeeds without a broker")
		}
		do[*kmsg.OffsetCommitResponse](t, n, commit("g", "t", 5))
		if got := c.sent(); got != nil {
			t.Errorf("markers %q", got)
		}
		c.set(nil, nil)
		if next := begun(t, n, "x"); next.ProducerID != x.ProducerID {
			t.Error("x has a new producer id")
		}
		if got := c.sent(); !slices.Equal(got, []string{fmt.Sprintf("a-0 %d/1 commit=true", x.ProducerID)}) {
			t.Errorf("markers %q", got)
		}
		n.Close()
		if _, lost := initialise(n, "x"); !lost {
			t.Error("InitProducerId succeeds after Close")
		}
		after.Close()
		b.Close()
	})
}

// `kcoord downgrade restore` leaves a note. So the restore is detected without a broker, even after several starts.
func TestRestoredCheckpoint(t *testing.T) {
	fs := vfs.NewMem()
	c := &fakeCluster{given: map[txn.ProducerID]bool{}}
	open := func() (*Node, *pebblelog.Backend) {
		b, err := pebblelog.Open("data", Index, pebblelog.Options{FS: fs})
		if err != nil {
			t.Fatal(err)
		}
		n, err := Open(Options{
			Backend: b, Shards: 4, TxnShards: 4, Log: zerolog.Nop(), ProducerIDs: c, Brokers: c, Group: group.Config{Retention: time.Hour, RetentionCheckInterval: time.Hour},
			Txn: txn.Config{MaxTimeout: time.Hour, AbortInterval: time.Hour, Expiration: time.Hour, RemoveInterval: time.Hour, TransactionVersion: 2},
		})
		if err != nil {
			t.Fatal(err)
		}
		return n, b
	}
	n, b := open()
	before := map[string]*kmsg.InitProducerIDResponse{}
	for _, id := range []string{"x", "y"} {
		begun(t, n, id)
	}
	if _, err := b.Checkpoint("checkpoint"); err != nil {
		t.Fatal(err)
	}
	for _, id := range []string{"x", "y"} {
		before[id] = begun(t, n, id)
	}
	restart := func() {
		n.Close()
		if err := b.Close(); err != nil {
			t.Fatal(err)
		}
	}
	restart()
	if err := pebblelog.Restore(fs, "checkpoint", "data"); err != nil {
		t.Fatal(err)
	}
	for _, id := range []string{"x", "y"} { // restart before each id
		n, b = open()
		if after := begun(t, n, id); after.ProducerID == before[id].ProducerID {
			t.Errorf("%s: its new producer is %d/%d, and its predecessor was %d/%d", id, after.ProducerID, after.ProducerEpoch, before[id].ProducerID, before[id].ProducerEpoch)
		} else if next := begun(t, n, id); next.ProducerID != after.ProducerID || next.ProducerEpoch != 1 {
			t.Errorf("%s: the next one is %d/%d", id, next.ProducerID, next.ProducerEpoch)
		}
		if code := write(t, n, id, before[id], "a"); code == 0 {
			t.Errorf("%s: the producer from before the restore can still write", id)
		}
		restart()
	}
}

// A cluster was rebuilt with the same cluster id, and gives out the same producer ids again. A new producer must not
// get the id of an old one, whether or not kcoord was restarted.
func TestRebuiltCluster(t *testing.T) {
	for _, restarted := range []bool{false, true} {
		t.Run(fmt.Sprintf("restarted=%v", restarted), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := &remembering{fakeCluster: fakeCluster{given: map[txn.ProducerID]bool{}}}
				b := memlog.New(Index)
				n := openTxns(t, b, c)
				x, y := begun(t, n, "x"), begun(t, n, "y")

				c.mu.Lock()
				c.next, c.starting = 0, true
				c.mu.Unlock()
				if restarted {
					n.Close()
					n = openTxns(t, b, c)
				} else {
					n.RenewProducerIDs()
				}
				time.Sleep(checkRetry) // in fake time
				synctest.Wait()
				for id, old := range map[string]*kmsg.InitProducerIDResponse{"x": x, "y": y, "z": nil} {
					now := begun(t, n, id)
					if now.ProducerID == x.ProducerID || now.ProducerID == y.ProducerID {
						t.Errorf("%s gets producer id %d, which an earlier producer has", id, now.ProducerID)
					}
					if old == nil {
						continue
					}
					if code := write(t, n, id, old, "a"); code == 0 {
						t.Errorf("%s: the producer of the old cluster may write", id)
					}
				}

				// A new connection to the same cluster changes nothing.
				z := begun(t, n, "z")
				n.RenewProducerIDs()
				synctest.Wait()
				if code := write(t, n, "z", z, "a"); code != 0 {
					t.Errorf("after a new connection: %d", code)
				}
				n.Close()
				b.Close()
			})
		})
	}
}
