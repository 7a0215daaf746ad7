//go:build kafka

package exactlyonce

import (
	"context"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/lateproxy"
	"github.com/kcoord/kcoord/test/helpers/rig"
	"github.com/kcoord/kcoord/test/helpers/txnworker"
)

// probes lists the scripted sequences by name. The tag full adds more.
var probes = map[string]func(*probe){
	"late-marker":      func(p *probe) { p.lateMarker(p.backs[0].Hold, func() {}) },
	"late-produce-cut": func(p *probe) { p.lateProduce(p.backs[0].Hold, func() {}) },
	"late-offsets":     (*probe).lateOffsets,
}

func TestSidecarProbes(t *testing.T) { runProbes(t, 1, sidecars) }

// runProbes gives each probe a new kcoord.
func runProbes(t *testing.T, brokerCount int, newNodes layout) {
	brokers := newBrokers(t, brokerCount)
	brokers.Start()
	for _, name := range slices.Sorted(maps.Keys(probes)) {
		t.Run(name, func(t *testing.T) { probes[name](newProbe(startProxied(t, brokers, newNodes), name)) })
	}
}

// probe is a site with a topic of one partition. The topic's name is also the transactional id.
type probe struct {
	*proxied
	topic txnworker.Topic
}

func newProbe(s *proxied, name string) *probe {
	p := &probe{proxied: s, topic: s.CreateTopic(s.t, name, 1)}
	p.expectCommitted() // waits until the partition has a leader
	return p
}

// expectCommitted waits until the topic's open transactions have ended, and checks its committed records.
func (p *probe) expectCommitted(want ...string) {
	p.t.Helper()
	got, err := p.topic.ReadCommitted(p.t.Context())
	rig.Check(p.t, err)
	if !slices.Equal(got[0], want) {
		p.t.Fatalf("the committed records are %q, want %q", got[0], want)
	}
}

// newClient returns a transactional franz-go client.
func (p *probe) newClient(options ...kgo.Opt) *kgo.Client {
	return p.front().Franz(p.t, append(options,
		kgo.TransactionalID(p.topic.Name), kgo.TransactionTimeout(longTransaction), kgo.UnknownTopicRetries(-1), kgo.AlwaysRetryEOF())...)
}

// longTransaction is the timeout of a probe's transactions. It must not end one that hangs.
const longTransaction = 10 * time.Minute

// begin begins a transaction, and writes a record.
func (p *probe) begin(client *kgo.Client, value string) {
	p.t.Helper()
	ctx, cancel := context.WithTimeout(p.t.Context(), 2*time.Minute)
	defer cancel()
	rig.Check(p.t, client.BeginTransaction())
	rig.Check(p.t, client.ProduceSync(ctx, &kgo.Record{Topic: p.topic.Name, Value: []byte(value)}).FirstErr())
}

// holdFunc is a proxy's Hold or HoldSilently.
type holdFunc func(key int16) *lateproxy.Request

// lateMarker holds back a commit marker, so kcoord sends another. The first one arrives during the next transaction,
// and must not commit it.
func (p *probe) lateMarker(hold holdFunc, whileHeld func(), options ...kgo.Opt) {
	client := p.newClient(options...)
	p.begin(client, "committed")
	marker := hold(kmsg.WriteTxnMarkers.Int16())
	rig.Check(p.t, client.EndTransaction(p.t.Context(), kgo.TryCommit))
	marker.Held()
	whileHeld()
	p.begin(client, "aborted")
	marker.Arrive()
	rig.Check(p.t, client.EndTransaction(p.t.Context(), kgo.TryAbort))
	p.expectCommitted("committed")
}

// lateProduce holds back a record of transaction version 1 until the broker has the abort marker. The record must not
// begin a transaction that hangs, or that the producer's next commit includes.
func (p *probe) lateProduce(hold holdFunc, whileHeld func()) {
	producer := p.Kcoord.NewProducer(p.topic.Name, rig.V1)
	write := func(value string) error { return producer.WriteOnce(p.front(), p.topic.Name, value) }
	p.Kcoord.Do("the first record", func(*rig.Node) error { return write("aborted") })
	record := hold(kmsg.Produce.Int16())
	result := make(chan error, 1)
	go func() { result <- write("late") }()
	record.Held()
	whileHeld()
	if <-result == nil {
		p.t.Fatal("kcoord acknowledged a record that the broker has not received")
	}
	producer.Abort()
	p.expectCommitted()
	record.Arrive()
	p.expectCommitted()

	producer.BumpEpoch()
	p.Kcoord.Do("the last record", func(*rig.Node) error { return write("committed") })
	producer.Commit()
	p.expectCommitted("committed")
}

// lateOffsets holds back a TxnOffsetCommit of transaction version 1, so the producer sends it again. The first one
// arrives during the next transaction, and must not replace that transaction's offset.
func (p *probe) lateOffsets() {
	producer, member := p.Kcoord.NewProducer(p.topic.Name, rig.V1), p.Kcoord.Join("group")
	late := p.fronts[0].Hold(kmsg.TxnOffsetCommit.Int16())
	if producer.SendOffsetOnce(p.front(), member, p.topic.Name, 10) == nil {
		p.t.Fatal("the proxy did not break the connection")
	}
	late.Held()
	producer.SendMemberOffset(member, p.topic.Name, 10)
	producer.Commit()
	producer.SendMemberOffset(member, p.topic.Name, 20)
	late.Arrive()
	producer.Commit()
	if got := p.Kcoord.Offset(member.Group, p.topic.Name); got != 20 {
		p.t.Errorf("the group has offset %d, want 20", got)
	}
}
