package call

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// TestTxnCodesOfOldVersions compares the codes with those of Kafka 4.4.0.
func TestTxnCodesOfOldVersions(t *testing.T) {
	for _, c := range []struct {
		api                  kmsg.Key
		from, to, code, want int16
	}{
		{kmsg.InitProducerID, 0, 3, kerr.ProducerFenced.Code, kerr.InvalidProducerEpoch.Code},
		{kmsg.InitProducerID, 4, 5, kerr.ProducerFenced.Code, kerr.ProducerFenced.Code},
		{kmsg.AddPartitionsToTxn, 0, 1, kerr.ProducerFenced.Code, kerr.InvalidProducerEpoch.Code},
		{kmsg.AddPartitionsToTxn, 2, 5, kerr.ProducerFenced.Code, kerr.ProducerFenced.Code},
		{kmsg.AddPartitionsToTxn, 0, 5, kerr.ConcurrentTransactions.Code, kerr.ConcurrentTransactions.Code},
		{kmsg.AddPartitionsToTxn, 4, 5, kerr.TransactionAbortable.Code, kerr.TransactionAbortable.Code},
		{kmsg.AddOffsetsToTxn, 0, 1, kerr.ProducerFenced.Code, kerr.InvalidProducerEpoch.Code},
		{kmsg.AddOffsetsToTxn, 2, 4, kerr.ProducerFenced.Code, kerr.ProducerFenced.Code},
		{kmsg.EndTxn, 0, 1, kerr.ProducerFenced.Code, kerr.InvalidProducerEpoch.Code},
		{kmsg.EndTxn, 2, 5, kerr.ProducerFenced.Code, kerr.ProducerFenced.Code},
		{kmsg.EndTxn, 0, 5, kerr.InvalidProducerIDMapping.Code, kerr.InvalidProducerIDMapping.Code},
		{kmsg.TxnOffsetCommit, 0, 6, kerr.ProducerFenced.Code, kerr.InvalidProducerEpoch.Code},
		{kmsg.TxnOffsetCommit, 0, 3, kerr.TransactionAbortable.Code, kerr.InvalidTxnState.Code},
		{kmsg.TxnOffsetCommit, 4, 6, kerr.TransactionAbortable.Code, kerr.TransactionAbortable.Code},
		{kmsg.TxnOffsetCommit, 0, 6, kerr.ConcurrentTransactions.Code, kerr.ConcurrentTransactions.Code},
		{kmsg.TxnOffsetCommit, 0, 1, kerr.CoordinatorLoadInProgress.Code, kerr.CoordinatorNotAvailable.Code},
		{kmsg.TxnOffsetCommit, 2, 6, kerr.CoordinatorLoadInProgress.Code, kerr.CoordinatorLoadInProgress.Code},
		{kmsg.TxnOffsetCommit, 0, 6, kerr.NotCoordinator.Code, kerr.NotCoordinator.Code},
		{kmsg.Produce, 3, 13, kerr.ProducerFenced.Code, kerr.InvalidProducerEpoch.Code},
		{kmsg.Produce, 3, 11, kerr.ConcurrentTransactions.Code, kerr.NotEnoughReplicas.Code},
		{kmsg.Produce, 12, 13, kerr.ConcurrentTransactions.Code, kerr.ConcurrentTransactions.Code},
		{kmsg.Produce, 3, 10, kerr.TransactionAbortable.Code, kerr.InvalidTxnState.Code},
		{kmsg.Produce, 11, 13, kerr.TransactionAbortable.Code, kerr.TransactionAbortable.Code},
		{kmsg.Produce, 3, 13, kerr.CoordinatorLoadInProgress.Code, kerr.NotEnoughReplicas.Code},
		{kmsg.Produce, 3, 13, kerr.NotCoordinator.Code, kerr.NotEnoughReplicas.Code},
		{kmsg.Produce, 3, 13, kerr.CoordinatorNotAvailable.Code, kerr.NotEnoughReplicas.Code},
	} {
		for v := c.from; v <= c.to; v++ {
			if got := TxnCodeFor(c.api, v, c.code); got != c.want {
				t.Errorf("API %d version %d: code %d becomes %d instead of %d", c.api, v, c.code, got, c.want)
			}
		}
	}
}
