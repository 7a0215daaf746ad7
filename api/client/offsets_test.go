package client

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kcoord/kcoord/api/admin/adminpb"
)

// afterFirst is the offset after the first record of partition 0.
var afterFirst = map[string]map[int32]kgo.EpochOffset{"in": {0: {Epoch: -1, Offset: 1}}}

// waitFor calls a condition until it is true.
func waitFor(t *testing.T, what string, condition func() bool) {
	t.Helper()
	for end := time.Now().Add(30 * time.Second); !condition(); {
		if time.Now().After(end) {
			t.Fatalf("not within 30 s: %s", what)
		}
	}
}

// poll polls once, which also lets the consumer join and rebalance. It reports whether the consumer then has a later
// generation than the given one.
func poll(t *testing.T, c *kgo.Client, after int32) bool {
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
	defer cancel()
	c.PollFetches(ctx)
	m, err := MetadataOf(c)
	return err == nil && m.Generation() > after
}

// inTransaction writes a record and sends offsets in a new transaction. If SendOffsets fails, it aborts the
// transaction. Otherwise it commits the transaction.
func inTransaction(t *testing.T, k *kcoord, producer *kgo.Client, member ConsumerGroupMetadata) error {
	t.Helper()
	must(t, producer.BeginTransaction())
	must(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: "out"}).FirstErr())
	before := k.committed()
	err := k.txns.SendOffsets(t.Context(), producer, member, afterFirst)
	if now := k.committed(); now != before {
		t.Errorf("the offset of an open transaction is visible: %d, before %d", now, before)
	}
	must(t, producer.EndTransaction(t.Context(), kgo.TransactionEndTry(err == nil)))
	return err
}

func TestStaleGenerationCannotCommit(t *testing.T) {
	k := newKcoord(t)
	producer := k.client(kgo.TransactionalID("worker"))
	first := k.consumer(kgo.InstanceID("first"))
	waitFor(t, "the first consumer joins", func() bool { return poll(t, first, 0) })
	stale, err := MetadataOf(first)
	must(t, err)
	if id, static := stale.InstanceID(); stale.Group() != "g" || stale.MemberID() == "" || id != "first" || !static {
		t.Errorf("%+v", stale)
	}

	second := k.consumer()
	waitFor(t, "the group rebalances", func() bool {
		return poll(t, first, stale.Generation()) && poll(t, second, stale.Generation())
	})
	if err := inTransaction(t, k, producer, stale); !errors.Is(err, kerr.IllegalGeneration) {
		t.Errorf("generation %d: %v", stale.Generation(), err)
	}
	if at := k.committed(); at != -1 {
		t.Errorf("a stale member committed %d", at)
	}

	now, err := MetadataOf(first)
	must(t, err)
	must(t, inTransaction(t, k, producer, now))
	waitFor(t, "the offset is visible", func() bool { return k.committed() == 1 })
	if _, static := mustBe(t, second).InstanceID(); static {
		t.Error("a dynamic member has an instance id")
	}
}

func mustBe(t *testing.T, c *kgo.Client) ConsumerGroupMetadata {
	t.Helper()
	m, err := MetadataOf(c)
	must(t, err)
	return m
}

// forged wraps a member and changes its generation.
type forged struct{ ConsumerGroupMetadata }

func (forged) Generation() int32 { return 7 }

func TestOnlyMembersCanCommit(t *testing.T) {
	k := newKcoord(t)
	if _, err := MetadataOf(k.client()); !errors.Is(err, ErrNoMember) {
		t.Errorf("without a group: %v", err)
	}
	producer := k.client(kgo.TransactionalID("worker"))
	for _, invalid := range []ConsumerGroupMetadata{nil, (*groupMember)(nil), forged{&groupMember{group: "g", id: "m", generation: 1}}} {
		if err := k.txns.SendOffsets(t.Context(), producer, invalid, afterFirst); !errors.Is(err, ErrNoMember) {
			t.Errorf("%T: %v", invalid, err)
		}
	}
	if err := k.txns.SendOffsets(t.Context(), k.client(), &groupMember{group: "g", id: "m", generation: 1}, afterFirst); !errors.Is(err, ErrNotTransactional) {
		t.Errorf("a producer without a transactional id: %v", err)
	}
}

// TestMemberEpochs checks the rule of the consumer protocol: an earlier epoch may commit for the partitions that the
// member has had since then, but not for one that it got later (KIP-1251).
func TestMemberEpochs(t *testing.T) {
	k := newKcoord(t)
	producer := k.client(kgo.TransactionalID("worker"))
	var hasIn, hasOut atomic.Bool
	consumer := k.consumer(kgo.ServerSideBalancer(), kgo.OnPartitionsAssigned(func(_ context.Context, _ *kgo.Client, topics map[string][]int32) {
		hasIn.CompareAndSwap(false, len(topics["in"]) > 0)
		hasOut.CompareAndSwap(false, len(topics["out"]) > 0)
	}))
	waitFor(t, "the consumer joins", func() bool { return poll(t, consumer, 0) && hasIn.Load() })
	earlier := mustBe(t, consumer)
	consumer.AddConsumeTopics("out")
	waitFor(t, "the consumer gets another topic", func() bool { return poll(t, consumer, earlier.Generation()) && hasOut.Load() })

	must(t, inTransaction(t, k, producer, earlier))
	waitFor(t, "the offset is visible", func() bool { return k.committed() == 1 })

	must(t, producer.BeginTransaction())
	later := map[string]map[int32]kgo.EpochOffset{"out": afterFirst["in"]}
	if err := k.txns.SendOffsets(t.Context(), producer, earlier, later); !errors.Is(err, kerr.StaleMemberEpoch) || !errors.Is(err, kerr.IllegalGeneration) {
		t.Errorf("a partition of a later epoch: %v", err)
	}
	x, err := k.txns.api.ExplainTransaction(t.Context(), &adminpb.ExplainTransactionRequest{TransactionalId: "worker"})
	must(t, err)
	if last := x.GetEvents()[len(x.GetEvents())-1].GetWords(); !strings.Contains(last, fmt.Sprintf("since member epoch %d", earlier.Generation())) {
		t.Errorf("the latest event: %s", last)
	}
	now := mustBe(t, consumer)
	must(t, k.txns.SendOffsets(t.Context(), producer, now, later))
	must(t, consumer.LeaveGroupContext(t.Context()))
	if err := k.txns.SendOffsets(t.Context(), producer, now, later); !errors.Is(err, kerr.UnknownMemberID) {
		t.Errorf("a member that has left: %v", err)
	}
}
