//go:build helm && linux

package pods

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

const (
	topic  = "orders"
	offset = 7
)

// client is an application in another namespace, which runs during the whole test. Each of its commits has a new group,
// so that a later commit cannot hide a lost one.
type client struct {
	*kgo.Client

	mu           sync.Mutex
	acknowledged []string // groups
	lastErr      error
}

func startClient(t *testing.T) *client {
	// The client does not notice a lost machine before its timeouts end, so they are short.
	c := &client{Client: rig.Address(release+"."+namespace+":9092").Franz(t, kgo.MaxVersions(kversion.V3_8_0()),
		kgo.DialTimeout(time.Second), kgo.RequestTimeoutOverhead(time.Second), kgo.MetadataMaxAge(time.Second), kgo.RequestRetries(1),
		kgo.ProduceRequestTimeout(time.Second), kgo.DisableIdempotentWrite())}
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() {
		tick := time.Tick(50 * time.Millisecond)
		for i := 0; t.Context().Err() == nil; i++ {
			commit := c.commit
			if c.count()%2 == 1 {
				commit = c.commitInTransaction
			}
			group := fmt.Sprint("group-", i)
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			err := commit(ctx, group)
			cancel()
			c.mu.Lock()
			c.lastErr = err
			if err == nil {
				c.acknowledged = append(c.acknowledged, group)
			}
			c.mu.Unlock()
			<-tick
		}
	})
	return c
}

func (c *client) commit(ctx context.Context, group string) error {
	var offsets kadm.Offsets
	offsets.AddOffset(topic, 0, offset, -1)
	return kadm.NewClient(c.Client).CommitAllOffsets(ctx, group, offsets)
}

// commitInTransaction uses the group's name as the transactional id.
func (c *client) commitInTransaction(ctx context.Context, group string) error {
	p, err := (&kmsg.InitProducerIDRequest{TransactionalID: &group, TransactionTimeoutMillis: 600_000, ProducerID: -1, ProducerEpoch: -1}).RequestWith(ctx, c)
	if err != nil || p.ErrorCode != 0 {
		return cmp.Or(err, fmt.Errorf("InitProducerId: %+v", p))
	}
	added, err := (&kmsg.AddOffsetsToTxnRequest{TransactionalID: group, ProducerID: p.ProducerID, ProducerEpoch: p.ProducerEpoch, Group: group}).RequestWith(ctx, c)
	if err != nil || added.ErrorCode != 0 {
		return cmp.Or(err, fmt.Errorf("AddOffsetsToTxn: %+v", added))
	}
	sent, err := (&kmsg.TxnOffsetCommitRequest{
		TransactionalID: group, ProducerID: p.ProducerID, ProducerEpoch: p.ProducerEpoch, Group: group, Generation: -1,
		Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: topic, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: offset, LeaderEpoch: -1}}}},
	}).RequestWith(ctx, c)
	if err != nil || sent.Topics[0].Partitions[0].ErrorCode != 0 {
		return cmp.Or(err, fmt.Errorf("TxnOffsetCommit: %+v", sent))
	}
	ended, err := (&kmsg.EndTxnRequest{TransactionalID: group, ProducerID: p.ProducerID, ProducerEpoch: p.ProducerEpoch, Commit: true}).RequestWith(ctx, c)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(ended.ErrorCode)
}

func (c *client) count() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.acknowledged)
}

// check waits for new commits of both kinds, and then reads all acknowledged offsets. It also writes a record, which
// needs a broker's port of the gateway.
func (c *client) check(k *kubernetes) {
	k.t.Helper()
	var groups []string
	before := c.count()
	k.retry("new commits", func() error {
		c.mu.Lock()
		defer c.mu.Unlock()
		if groups = slices.Clone(c.acknowledged); len(groups) < before+3 {
			return fmt.Errorf("the last one ended with: %w", c.lastErr)
		}
		return nil
	})
	var fetched kadm.FetchOffsetsResponses
	k.retry("the offsets", func() error {
		fetched = kadm.NewClient(c.Client).FetchManyOffsets(kadm.RequireStable(k.t.Context()), groups...)
		for _, f := range fetched {
			if err := cmp.Or(f.Err, f.Fetched.Error()); err != nil {
				return err
			}
		}
		return nil
	})
	for _, group := range groups {
		if o, _ := fetched[group].Fetched.Lookup(topic, 0); o.At != offset {
			k.t.Fatalf("the acknowledged offset of %s is lost", group)
		}
	}
	k.retry("a record", func() error {
		ctx, cancel := context.WithTimeout(k.t.Context(), 10*time.Second)
		defer cancel()
		return c.ProduceSync(ctx, &kgo.Record{Topic: topic}).FirstErr()
	})
	k.logf("all %d acknowledged offsets are there", len(groups))
}
