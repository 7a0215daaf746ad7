package clienttest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/kcoord/kcoord/test/helpers/lateproxy"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

// txnProducer is a transactional producer with transaction version 1.
type txnProducer interface {
	begin() error
	write(value string) error
	end(commit bool) error
	close()
}

// TestLateEndTxn shows a flaw of Kafka's transaction protocol before version 2. The EndTxn request of the first
// transaction is delayed. The client sends it again, and starts a second transaction, which it wants to abort. Then the
// delayed request arrives. Kafka cannot distinguish it from a request for the second transaction, and commits the
// second transaction.
func TestLateEndTxn(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name string
		open func(t *testing.T, d *lateproxy.Proxy) txnProducer
	}{{"kgo", newFranzProducer}, {"sarama", newSaramaProducer}} {
		for _, fencing := range []bool{true, false} {
			t.Run(fmt.Sprintf("%s/fencing=%t", c.name, fencing), func(t *testing.T) {
				t.Parallel()
				k := start(t, fmt.Sprintf("transaction.stale.connection.fencing=%t", fencing))
				k.topic("t", 1, 0)
				d := lateproxy.Start(t, k.address)
				p := c.open(t, d)
				defer p.close()
				must := func(err error) {
					t.Helper()
					if err != nil {
						t.Fatal(err)
					}
				}
				must(p.begin())
				must(p.write("first"))
				late := d.Hold(kmsg.EndTxn.Int16())
				must(p.end(true)) // on a new connection
				must(p.begin())
				must(p.write("second"))
				late.Arrive()
				if fencing {
					rig.Retry(t, "the late request is refused", func() error {
						if !strings.Contains(k.Log(), "the producer has a newer connection") {
							return errNotYet
						}
						return nil
					})
					must(p.end(false))
				} else {
					rig.Retry(t, "the late request ends the second transaction", func() error { return k.stable("t") })
					_ = p.end(false) // fails with INVALID_TXN_STATE, or with another error of the library
				}
				got := k.readCommitted("t")
				if want := map[bool][]string{true: {"first"}, false: {"first", "second"}}[fencing]; !slices.Equal(got, want) {
					t.Errorf("committed: %q, want %q", got, want)
				}
			})
		}
	}
}

// stable returns an error if a transaction is open in a topic's first partition.
func (k *child) stable(topic string) error {
	a := kadm.NewClient(k.client())
	s, err := a.ListCommittedOffsets(k.t.Context(), topic)
	if err != nil {
		return err
	}
	h, err := a.ListEndOffsets(k.t.Context(), topic)
	if err != nil {
		return err
	}
	if s[topic][0].Offset != h[topic][0].Offset {
		return errNotYet
	}
	return nil
}

// readCommitted reads the committed records of a topic's first partition.
func (k *child) readCommitted(topic string) (values []string) {
	k.t.Helper()
	rig.Retry(k.t, "every transaction has ended", func() error { return k.stable(topic) })
	h, err := kadm.NewClient(k.client()).ListEndOffsets(k.t.Context(), topic)
	if err != nil {
		k.t.Fatal(err)
	}
	c := k.client(kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().AtStart()}}),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords())
	for end := h[topic][0].Offset; ; {
		fs := c.PollFetches(k.t.Context())
		last := int64(-1)
		fs.EachRecord(func(r *kgo.Record) {
			last = r.Offset
			if !r.Attrs.IsControl() {
				values = append(values, string(r.Value))
			}
		})
		if last >= end-1 || k.t.Context().Err() != nil { // the last record is a marker
			return values
		}
	}
}

type franzProducer struct{ c *kgo.Client }

func newFranzProducer(t *testing.T, d *lateproxy.Proxy) txnProducer {
	c, err := kgo.NewClient(
		kgo.SeedBrokers(d.Addr()), kgo.Dialer(d.DialContext), kgo.TransactionalID("x"), kgo.MaxVersions(kversion.V3_6_0()), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.RetryBackoffFn(retryBackoff), kgo.MetadataMinAge(retrySoon), kgo.DefaultProduceTopic("t"),
	)
	if err != nil {
		t.Fatal(err)
	}
	return &franzProducer{c}
}

func (p *franzProducer) begin() error { return p.c.BeginTransaction() }
func (p *franzProducer) write(value string) error {
	return p.c.ProduceSync(context.Background(), kgo.StringRecord(value)).FirstErr()
}
func (p *franzProducer) end(commit bool) error {
	ctx, cancel := context.WithTimeout(context.Background(), waitLimit)
	defer cancel()
	return p.c.EndTransaction(ctx, kgo.TransactionEndTry(commit))
}
func (p *franzProducer) close() { p.c.Close() }

type saramaProducer struct{ p sarama.SyncProducer }

func newSaramaProducer(t *testing.T, d *lateproxy.Proxy) txnProducer {
	c := saramaConfig(sarama.V2_8_0_0, "late")
	c.Net.Proxy.Enable, c.Net.Proxy.Dialer = true, d
	c.Net.MaxOpenRequests, c.Producer.Idempotent, c.Producer.RequiredAcks = 1, true, sarama.WaitForAll
	c.Producer.Return.Successes, c.Producer.Partitioner = true, sarama.NewManualPartitioner
	c.Producer.Transaction.ID, c.Producer.Transaction.Retry.Max, c.Producer.Transaction.Retry.Backoff = "x", 100, retrySoon
	p, err := sarama.NewSyncProducer([]string{d.Addr()}, c)
	if err != nil {
		t.Fatal(err)
	}
	return &saramaProducer{p}
}

func (p *saramaProducer) begin() error { return p.p.BeginTxn() }
func (p *saramaProducer) write(value string) error {
	_, _, err := p.p.SendMessage(&sarama.ProducerMessage{Topic: "t", Value: sarama.StringEncoder(value)})
	return err
}
func (p *saramaProducer) end(commit bool) error {
	if commit {
		return p.p.CommitTxn()
	}
	return p.p.AbortTxn()
}
func (p *saramaProducer) close() { p.p.Close() }

// TestLegacyOffsetCommitPolicy commits offsets in transactions with sarama, which sends no member id. The setting
// transaction.offset.commit.legacy decides whether kcoord accepts them.
func TestLegacyOffsetCommitPolicy(t *testing.T) {
	t.Parallel()
	for policy, allowed := range map[string]bool{"allow": true, "warn": true, "deny": false} {
		t.Run(policy, func(t *testing.T) {
			t.Parallel()
			k := start(t, "transaction.offset.commit.legacy="+policy, "transaction.offset.commit.legacy.groups=other=allow")
			k.topic("t", 1, 0)
			d := lateproxy.Start(t, k.address)
			p := newSaramaProducer(t, d).(*saramaProducer)
			defer p.close()
			commit := func(group string, offset int64) error {
				if err := p.begin(); err != nil {
					return err
				}
				if err := p.write("a"); err != nil {
					return err
				}
				offsets := map[string][]*sarama.PartitionOffsetMetadata{"t": {{Partition: 0, Offset: offset}}}
				if err := p.p.AddOffsetsToTxn(offsets, group); err != nil {
					return errors.Join(err, p.end(false))
				}
				if err := p.end(true); err != nil {
					return errors.Join(err, p.end(false))
				}
				return nil
			}
			err := commit("g", 7)
			committed := func(group string) int64 {
				os, err := kadm.NewClient(k.client()).FetchOffsets(t.Context(), group)
				if err != nil {
					t.Fatal(err)
				}
				if o, has := os.Lookup("t", 0); has {
					return o.At
				}
				return -1
			}
			if allowed {
				if err != nil {
					t.Fatal(err)
				}
				rig.Retry(t, "the offset is committed", func() error {
					if at := committed("g"); at != 7 {
						return fmt.Errorf("%d", at)
					}
					return nil
				})
			} else if at := committed("g"); err == nil || at != -1 {
				t.Fatalf("the policy is deny, but the error is %v and the offset %d", err, at)
			}
			if err := commit("other", 9); err != nil || committed("other") != 9 {
				rig.Retry(t, "the other group's offset is committed", func() error {
					if err != nil {
						return err
					}
					if at := committed("other"); at != 9 {
						return fmt.Errorf("%d", at)
					}
					return nil
				})
			}
			if warned := strings.Contains(k.Log(), "offset commit without a group member"); warned != (policy != "allow") {
				t.Errorf("logged a warning: %t", warned)
			}
		})
	}
}
