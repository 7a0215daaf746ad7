//go:build kafka

package kafkatest

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/kcoord/kcoord/api/client"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

// TestSendOffsets adds a live member's offsets to transactions through the gRPC API. They must be committed together
// with the transaction's records, even if kcoord is killed before the commit, and discarded if the transaction aborts.
// Offsets of a member that has left must be refused.
func TestSendOffsets(t *testing.T) {
	for _, p := range rig.Protocols {
		t.Run(string(p), func(t *testing.T) { testSendOffsets(t, p) })
	}
}

func testSendOffsets(t *testing.T, p rig.Protocol) {
	group := "transforming-" + string(p) // the shared broker keeps the mirror's copy, and would own the name in the next test
	s := startSidecar(t)
	input, output := s.newTopic("input"), s.newTopic("output")
	conn, err := grpc.NewClient(s.Settings["admin"], grpc.WithTransportCredentials(insecure.NewCredentials()))
	rig.Check(t, err)
	defer conn.Close()
	plain := s.Franz(t)
	consumer := s.Franz(t, p.Franz(kgo.ConsumerGroup(group), kgo.ConsumeTopics(input.Name), kgo.DisableAutoCommit())...)
	producer := s.Franz(t, kgo.TransactionalID("transformer"), noTimeout)

	var member client.ConsumerGroupMetadata
	var offsets map[string]map[int32]kgo.EpochOffset
	read := func(lo, hi int) {
		t.Helper()
		produce(t, plain, input.Name, lo, hi)
		consume(t, consumer, lo, hi)
		offsets = consumer.UncommittedOffsets()
		member, err = client.MetadataOf(consumer)
		rig.Check(t, err)
	}
	beginWithOffsets := func(value string, want error) {
		t.Helper()
		begin(t, producer, output.Name, 0, value)
		if err := client.NewTransactions(conn).SendOffsets(t.Context(), producer, member, offsets); !errors.Is(err, want) {
			t.Fatalf("offsets of %q: %v, not %v", value, err, want)
		}
	}

	read(0, 6)
	p.AwaitGroup(t, plain, group)
	beginWithOffsets("aborted", nil)
	end(t, producer, kgo.TryAbort)
	rig.AwaitOffsets(t, plain, group, 0)

	beginWithOffsets("committed", nil)
	rig.AwaitOffsets(t, plain, group, 0)
	s.CrashAndRestart()
	end(t, producer, kgo.TryCommit)
	rig.AwaitOffsets(t, plain, group, 6)

	read(6, 9)
	rig.Check(t, consumer.LeaveGroupContext(t.Context()))
	beginWithOffsets("without a member", kerr.UnknownMemberID)
	end(t, producer, kgo.TryAbort)
	rig.AwaitOffsets(t, plain, group, 6)

	expectCommitted(t, output, "committed")
}
