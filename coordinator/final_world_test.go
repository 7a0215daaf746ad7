package coordinator

import (
	"context"
	"errors"
	"maps"
	"strings"
	"sync/atomic"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/coordinator/upgrade"
	"github.com/kcoord/kcoord/metadataversion"
	"github.com/kcoord/kcoord/storage/memlog"
)

// world is a coordinator with model brokers and producers, in fake time.
type world struct {
	modelBrokers
	fatalf func(format string, args ...any)
	folder string

	node     *Node
	store    *notedBackend
	isLazy   bool // lazy records wait without a time limit
	epoch    atomic.Int32
	messages []string // guarded by mu

	all    []*modelTxn
	logged map[*modelTxn]bool // the acknowledged commits that the current log has seen
	backup struct {
		store  *memlog.Backend
		epoch  int32
		logged map[*modelTxn]bool
	}
}

type modelTxn struct {
	id          string
	records     []*modelRecord // only those that the broker has acknowledged
	isCommitted bool
}

type notedBackend struct {
	*memlog.Backend
	isRestored bool
}

func (b *notedBackend) Restored() (bool, error) { return b.isRestored, nil }
func (b *notedBackend) ForgetRestore() error    { b.isRestored = false; return nil }

func newWorld(fatalf func(string, ...any), folder string) *world {
	w := &world{fatalf: fatalf, folder: folder, store: &notedBackend{Backend: memlog.New(Index)}, logged: map[*modelTxn]bool{}}
	w.open(Options{})
	return w
}

// delayLazy lets every later crash, election and backup miss the lazy records that no other step has followed.
func (w *world) delayLazy() {
	w.isLazy = true
	w.store.DelayLazy()
}

func (w *world) open(o Options) {
	if w.isLazy {
		w.store.DelayLazy()
	}
	o.Backend, o.Shards, o.TxnShards, o.ProducerIDs, o.Brokers, o.Downgrades = w.store, 1, 2, &w.modelBrokers, &w.modelBrokers, w.folder
	o.Log = zerolog.New(nil).Hook(zerolog.HookFunc(func(_ *zerolog.Event, _ zerolog.Level, message string) {
		w.locked(func() { w.messages = append(w.messages, message) })
	}))
	o.Checkpoint = func(string) (int64, error) { return 1, nil }
	o.CoordinatorEpoch = w.epoch.Add(1)
	o.RaiseEpochAbove = func(seen int32) (int32, error) { return w.epoch.Add(max(seen-w.epoch.Load(), 0) + 1), nil }
	o.Group = group.Config{Retention: 1000 * time.Hour, RetentionCheckInterval: time.Hour, LegacyTxnCommit: group.AllowLegacy}
	o.Txn = txn.Config{
		MaxTimeout: time.Hour, AbortInterval: time.Second, Expiration: 1000 * time.Hour, RemoveInterval: time.Hour, TransactionVersion: 2,
	}
	var err error
	if w.node, err = Open(o); err != nil {
		w.fatalf("%v", err)
	}
	w.wait(time.Millisecond)
}

func (w *world) wait(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func (w *world) close() {
	w.node.Close()
	w.store.Close()
	if w.backup.store != nil {
		w.backup.store.Close()
	}
}

func (w *world) reopen(next *notedBackend, o Options) {
	w.node.Close()
	w.store.Close()
	w.store = next
	if o.PreviousEpoch > 0 {
		w.epoch.Store(o.PreviousEpoch)
	}
	w.open(o)
}

func (w *world) elect() { w.reopen(&notedBackend{Backend: w.store.Crash()}, Options{Failover: true}) }

func (w *world) restart() {
	w.reopen(&notedBackend{Backend: w.store.Crash()}, Options{PreviousEpoch: w.epoch.Load()})
}

func (w *world) save() {
	if w.backup.store != nil {
		w.backup.store.Close()
	}
	w.backup.store, w.backup.epoch, w.backup.logged = w.store.Durable(), w.epoch.Load(), maps.Clone(w.logged)
}

// restore goes back to the backup. A volume snapshot leaves no note.
func (w *world) restore(leavesNote bool) {
	w.logged = maps.Clone(w.backup.logged)
	w.reopen(&notedBackend{w.backup.store.Durable(), leavesNote}, Options{PreviousEpoch: w.backup.epoch})
}

func (w *world) setVersion(version string) {
	to, err := metadataversion.ParseTarget(version)
	if err == nil {
		_, err = w.node.Versions.Change(context.Background(), upgrade.Change{To: to, Force: true})
	}
	if err != nil && !errors.Is(err, upgrade.ErrRewriting) {
		w.fatalf("%v", err)
	}
	w.wait(time.Millisecond)
}

// settle gives all markers time to arrive.
func (w *world) settle() {
	w.heal()
	w.wait(5 * time.Second)
}

func (w *world) hasLogged(part string) (found bool) {
	w.locked(func() { found = strings.Contains(strings.Join(w.messages, "\n"), part) })
	return found
}

func (w *world) outcomes(x *modelTxn) string {
	var all []string
	w.locked(func() {
		for _, r := range x.records {
			all = append(all, r.outcome)
		}
	})
	return strings.Join(all, " ")
}

// modelClient is a producer. After an error it initialises its id again.
type modelClient struct {
	w        *world
	id       string
	version  int16
	producer *txn.Producer
	open     *modelTxn
	code     int16 // of the latest response
}

func (w *world) client(id string, version int16) *modelClient {
	c := &modelClient{w: w, id: id, version: version}
	c.init()
	return c
}

func (c *modelClient) init() {
	c.producer, c.open = nil, nil
	if resp, failed := initialise(c.w.node, c.id); !failed && resp.ErrorCode == 0 {
		c.producer = &txn.Producer{ID: txn.ProducerID(resp.ProducerID), Epoch: txn.Epoch(resp.ProducerEpoch)}
	}
}

func (c *modelClient) accepts(code int16) bool {
	c.code = code
	if code != 0 && code != kerr.ConcurrentTransactions.Code {
		c.producer, c.open = nil, nil
	}
	return code == 0
}

func (c *modelClient) add(partition int32) bool { return c.addOf("t", partition) }

func (c *modelClient) addOf(topic string, partition int32) bool {
	if c.producer == nil {
		c.init()
		if c.producer == nil {
			return false
		}
	}
	resp, _ := txnAsk[*kmsg.AddPartitionsToTxnResponseTransaction](c.w.node, txn.AddPartitions{
		Broker: c.version == 2,
		AddPartitionsToTxnRequestTransaction: &kmsg.AddPartitionsToTxnRequestTransaction{
			TransactionalID: c.id, ProducerID: int64(c.producer.ID), ProducerEpoch: int16(c.producer.Epoch),
			Topics: []kmsg.AddPartitionsToTxnRequestTransactionTopic{{Topic: topic, Partitions: []int32{partition}}},
		},
	})
	if !c.accepts(resp.Topics[0].Partitions[0].ErrorCode) {
		return false
	}
	if c.open == nil {
		c.open = &modelTxn{id: c.id}
		c.w.all = append(c.w.all, c.open)
	}
	return true
}

func (c *modelClient) write(partitions ...int32) *modelTxn {
	for _, partition := range partitions {
		if !c.add(partition) {
			break
		}
		c.w.locked(func() {
			if r := c.w.produce(partition, *c.producer, time.Now()); r != nil {
				c.open.records = append(c.open.records, r)
			} else {
				c.accepts(kerr.InvalidProducerEpoch.Code)
			}
		})
	}
	c.w.wait(5 * time.Millisecond)
	return c.open
}

// writeLate sends a record that gets no response, and aborts. The result has the record after it was delivered.
func (c *modelClient) writeLate(partition int32) *modelTxn {
	late := &modelTxn{}
	if !c.add(partition) {
		return late
	}
	by, created := *c.producer, time.Now()
	txnAsk[txn.Response](c.w.node, txn.BeginWrite{TransactionalID: c.id, Producer: by, Topics: partitionOfT(partition)})
	txnAsk[txn.Response](c.w.node, txn.EndWrite{TransactionalID: c.id, Producer: by, Unanswered: true})
	c.w.locked(func() {
		c.w.late = append(c.w.late, func() {
			if r := c.w.produce(partition, by, created); r != nil {
				late.records = append(late.records, r)
			}
		})
	})
	c.end(false)
	return late
}

func (c *modelClient) end(commit bool) {
	if c.open == nil {
		return
	}
	req := &kmsg.EndTxnRequest{TransactionalID: c.id, ProducerID: int64(c.producer.ID), ProducerEpoch: int16(c.producer.Epoch), Commit: commit}
	resp, _ := txnAsk[*kmsg.EndTxnResponse](c.w.node, txn.End{EndTxnRequest: req, TransactionVersion: c.version})
	if c.accepts(resp.ErrorCode) {
		c.open.isCommitted, c.w.logged[c.open] = commit, commit
		c.open = nil
		if c.version == 2 {
			c.producer = &txn.Producer{ID: txn.ProducerID(resp.ProducerID), Epoch: txn.Epoch(resp.ProducerEpoch)}
		}
	}
	c.w.wait(5 * time.Millisecond)
}

func (c *modelClient) commit(partitions ...int32) *modelTxn {
	x := c.write(partitions...)
	c.end(true)
	return x
}
