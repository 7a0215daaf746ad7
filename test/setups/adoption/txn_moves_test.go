//go:build kafka

package adoption

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/rig"
	"github.com/kcoord/kcoord/test/helpers/txnworker"
)

// txnsAtBroker leaves new transactional ids to the broker, while new groups go to kcoord.
var txnsAtBroker = rig.Settings{"broker.transactional.ids": ".*"}

func TestTxnRoundTrips(t *testing.T) {
	g := startGateway(t, txnsAtBroker)
	startCopying(t, g.broker, rig.Alone(g.Node), startFranzCopier).roundTrips("2")
}

// copier is a running exactly-once application. It never creates new clients.
type copier struct {
	commits func() int
	failure func() error // nil while it runs
	stop    func()
}

type startCopier func(t *testing.T, bootstrap, name string) copier

func startFranzCopier(t *testing.T, bootstrap, name string) copier {
	var failure atomic.Pointer[error]
	w := &txnworker.Worker{
		ID: name, Group: name, Input: name + "-in", Output: name + "-out", Options: []kgo.Opt{kgo.SeedBrokers(strings.Split(bootstrap, ",")...)},
		OnError: func(err error) {
			t.Log(err)
			if !strings.HasPrefix(err.Error(), "producing: ") && err.Error() != "franz-go aborted a transaction" {
				failure.Store(&err)
			}
		},
	}
	failure.Store(new(error))
	stop := rig.InBackground(t, w.Run)
	return copier{func() int { return int(w.Commits()) }, func() error { return *failure.Load() }, stop}
}

// copying is a copier whose transactional id and group have the same name, and a feed of its input.
type copying struct {
	copier
	t        *testing.T
	name     string
	flags    []string // of the commands that move the id
	kcoord   *rig.Cluster
	front    *kgo.Client // through kcoord
	direct   *kgo.Client
	output   txnworker.Topic
	stopFeed func() (records int64)
}

func startCopying(t *testing.T, broker *rig.Broker, kcoord *rig.Cluster, start startCopier) *copying {
	c := &copying{t: t, name: nameOf(t), kcoord: kcoord, direct: broker.Direct.Franz(t)}
	var seeds []string
	for _, n := range kcoord.Nodes {
		seeds = append(seeds, string(n.Address))
	}
	c.front = kcoord.Nodes[0].Address.Franz(t, kgo.SeedBrokers(seeds...))
	input := txnworker.Topic{Broker: string(broker.Direct), Name: c.name + "-in", Partitions: 2}
	c.output = txnworker.Topic{Broker: input.Broker, Name: c.name + "-out", Partitions: 2}
	for _, topic := range []txnworker.Topic{input, c.output} {
		rig.Retry(t, "the topic "+topic.Name, func() error { return topic.Create(t.Context(), 1) })
	}
	ctx, cancel := context.WithCancel(t.Context())
	fed := make(chan int64, 1)
	go func() {
		count, _ := input.Feed(ctx, 50*time.Millisecond) // after an error, the copier makes no progress
		fed <- count
	}()
	c.stopFeed = sync.OnceValue(func() int64 { cancel(); return <-fed })
	t.Cleanup(func() { c.stopFeed() })
	c.copier = start(t, strings.Join(seeds, ","), c.name)
	c.awaitProgress("the start")
	return c
}

// roundTrips begins with the id at the broker. Its first transaction has sent the new group there too.
func (c *copying) roundTrips(version string) {
	if version == "1" { // the id would wait for the producer's next start
		c.flags = []string{"--now"}
	}
	c.moveID("take")
	c.moveGroup("take")
	c.moveGroup("give-back")
	c.moveID("give-back")

	c.flags = []string{"--now"}
	// In the wrong order, the broker's next transaction sends the group back.
	_, _ = c.kcoord.Leader().Admin("groups", "take", c.name, "--yes") // it may also be refused
	c.awaitProgress("groups take before txns take")
	c.moveID("take")
	c.moveGroup("take")
	c.moveID("give-back")
	c.finish()
}

func (c *copying) awaitProgress(after string) {
	c.t.Helper()
	goal := c.commits() + 3
	rig.Await(c.t, "commits after "+after, func() bool {
		if err := c.failure(); err != nil {
			c.t.Fatalf("after %s: %v", after, err)
		}
		return c.commits() >= goal
	})
}

func (c *copying) moveGroup(verb string) {
	c.t.Helper()
	c.move("groups", verb)
	c.awaitProgress("groups " + verb)
}

// move repeats a command that is refused, because a group may still be rebalancing.
func (c *copying) move(noun, verb string) {
	c.t.Helper()
	c.kcoord.Do(noun+" "+verb, func(leader *rig.Node) error {
		args := []string{noun, verb, c.name, "--yes"}
		if noun == "txns" {
			args = append(args, c.flags...)
		}
		out, err := leader.Admin(args...)
		if err != nil || strings.Contains(out, "Still waiting") {
			c.t.Log(out)
			return errors.Join(err, errors.New(out))
		}
		return nil
	})
}

func (c *copying) describe() (d kadm.DescribedTransaction) {
	c.t.Helper()
	rig.Retry(c.t, "the description of "+c.name, func() error {
		all, err := kadm.NewClient(c.front).DescribeTransactions(c.t.Context(), c.name)
		d = all[c.name]
		return errors.Join(err, d.Err)
	})
	return d
}

// moveID moves the id. Afterwards its former producer is a zombie, for kcoord and for the broker.
func (c *copying) moveID(verb string) {
	c.t.Helper()
	c.awaitProgress("the previous move") // so that the epoch is above 0
	zombie := c.describe()
	c.move("txns", verb)
	c.awaitProgress("txns " + verb)
	if now := c.describe(); now.ProducerID == zombie.ProducerID {
		c.t.Fatalf("txns %s has kept producer id %d", verb, now.ProducerID)
	}
	if c.flags == nil {
		// The broker still answers a retry of the request that has moved the id. Only the running producer has sent that.
		zombie.ProducerEpoch--
	}
	for where, client := range map[string]*kgo.Client{"kcoord": c.front, "the broker": c.direct} {
		rig.Retry(c.t, "fencing at "+where, func() error {
			resp, err := (&kmsg.InitProducerIDRequest{
				TransactionalID: &c.name, TransactionTimeoutMillis: 60_000, ProducerID: zombie.ProducerID, ProducerEpoch: zombie.ProducerEpoch,
			}).RequestWith(c.t.Context(), client)
			switch {
			case err != nil:
				return err
			case resp.ErrorCode == 0:
				c.t.Fatalf("after txns %s, %s has given a zombie the producer %d/%d", verb, where, resp.ProducerID, resp.ProducerEpoch)
			case resp.ErrorCode != kerr.ProducerFenced.Code:
				return kerr.ErrorForCode(resp.ErrorCode)
			}
			return nil
		})
	}
}

// finish checks that each record has one copy, and that no offsets are pending at kcoord or at the broker.
func (c *copying) finish() {
	c.t.Helper()
	records := c.stopFeed()
	for _, client := range []*kgo.Client{c.front, c.direct} {
		rig.Retry(c.t, "the last offsets", func() error {
			rig.Check(c.t, c.failure())
			offsets, err := kadm.NewClient(client).FetchOffsets(kadm.RequireStable(c.t.Context()), c.name)
			for partition := range int32(2) {
				if o, _ := offsets.Lookup(c.name+"-in", partition); err == nil && o.At != records {
					err = fmt.Errorf("partition %d is at %d of %d: %w", partition, o.At, records, o.Err)
				}
			}
			return err
		})
	}
	c.stop()
	rig.Check(c.t, c.output.Check(c.t.Context(), []int64{records, records}))
}
