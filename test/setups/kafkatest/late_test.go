//go:build kafka

package kafkatest

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// transactionVersions selects the request versions of a franz-go producer.
var transactionVersions = map[string]kgo.Opt{"v1": kgo.MaxVersions(kversion.V3_7_0()), "v2": kgo.MaxVersions(kversion.Stable())}

// TestLateMarker breaks the connection to the broker while a commit marker is in flight. The marker arrives during the
// producer's next transaction, and must not commit it.
func TestLateMarker(t *testing.T) {
	for name, version := range transactionVersions {
		t.Run(name, func(t *testing.T) {
			s := startSidecar(t)
			topic := s.newTopic("records")
			producer := s.Franz(t, version, kgo.TransactionalID(name), noTimeout)
			begin(t, producer, topic.Name, 0, "one")
			marker := s.toBroker.Hold(kmsg.WriteTxnMarkers.Int16())
			end(t, producer, kgo.TryCommit)
			begin(t, producer, topic.Name, 0, "two")
			marker.Arrive()
			end(t, producer, kgo.TryAbort)
			expectCommitted(t, topic, "one")
		})
	}
}

// TestLateRecord breaks the connection to the broker while a record is in flight. The record arrives after its
// transaction was aborted, and the producer's next transaction must not commit it.
func TestLateRecord(t *testing.T) {
	for name, c := range map[string]struct {
		version  rig.TransactionVersion
		restarts bool
	}{"running": {rig.V1, false}, "restarted": {rig.V1, true}, "mixed-running": {rig.Mixed, false}, "mixed-restarted": {rig.Mixed, true}} {
		t.Run(name, func(t *testing.T) {
			s := startSidecar(t)
			topic := s.newTopic("records")
			p := rig.Alone(s.Node).NewProducer(name, c.version)
			p.Write(topic.Name, "one")
			record := s.toBroker.Hold(kmsg.Produce.Int16())
			lost := make(chan error, 1)
			go func() { lost <- p.WriteOnce(s.Address, topic.Name, "two") }()
			record.Held()
			if c.restarts {
				s.CrashAndRestart()
			}
			if <-lost == nil {
				t.Fatal("the record is acknowledged")
			}
			p.Abort()
			expectCommitted(t, topic) // waits for the marker
			record.Arrive()
			var err error
			rig.Await(t, "the end of the abort", func() bool {
				err = p.WriteOnce(s.Address, topic.Name, "in the old epoch")
				return !errors.Is(err, kerr.ConcurrentTransactions) && !errors.Is(err, kerr.CoordinatorLoadInProgress) &&
					!errors.Is(err, kerr.NotEnoughReplicas)
			})
			if !errors.Is(err, kerr.UnknownProducerID) {
				t.Errorf("a write in the old epoch: %v", err)
			}
			p.BumpEpoch()
			p.Write(topic.Name, "three")
			p.Commit()
			expectCommitted(t, topic, "three")
		})
	}
}

// TestLateRecordWithVerification is like TestLateRecord, but the broker asks kcoord about the record. So the record is refused,
// and the producer keeps its epoch.
func TestLateRecordWithVerification(t *testing.T) {
	for name, version := range map[string]rig.TransactionVersion{"v1": rig.V1, "mixed": rig.Mixed} {
		t.Run(name, func(t *testing.T) {
			s := startSidecarOf(t, verifyingBroker().For(t))
			topic := s.newTopic("records")
			p := rig.Alone(s.Node).NewProducer(name, version)
			p.Write(topic.Name, "one")
			record := s.toBroker.Hold(kmsg.Produce.Int16())
			if p.WriteOnce(s.Address, topic.Name, "two") == nil {
				t.Fatal("the record is acknowledged")
			}
			p.Abort()
			expectCommitted(t, topic) // waits for the marker
			record.Arrive()
			p.Write(topic.Name, "three")
			p.Commit()
			expectCommitted(t, topic, "three")
		})
	}
}
