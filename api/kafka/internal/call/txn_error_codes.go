package call

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// TxnCodeFor translates an error code for older versions. Package txn returns the codes of the newest ones.
//
//	code                          API                                           version  becomes
//	PRODUCER_FENCED               InitProducerId                                < 4      INVALID_PRODUCER_EPOCH
//	                              AddPartitionsToTxn, AddOffsetsToTxn, EndTxn   < 2      INVALID_PRODUCER_EPOCH
//	                              Produce, TxnOffsetCommit                      all      INVALID_PRODUCER_EPOCH
//	TRANSACTION_ABORTABLE         Produce                                       < 11     INVALID_TXN_STATE
//	                              TxnOffsetCommit                               < 4      INVALID_TXN_STATE
//	CONCURRENT_TRANSACTIONS       Produce                                       < 12     NOT_ENOUGH_REPLICAS
//	COORDINATOR_LOAD_IN_PROGRESS  Produce                                       all      NOT_ENOUGH_REPLICAS
//	                              TxnOffsetCommit                               < 2      COORDINATOR_NOT_AVAILABLE
//	COORDINATOR_NOT_AVAILABLE     Produce                                       all      NOT_ENOUGH_REPLICAS
//	NOT_COORDINATOR               Produce                                       all      NOT_ENOUGH_REPLICAS
//	UNKNOWN_PRODUCER_ID           EndTxn                                        ≥ 2      NONE
//
// librdkafka sends version 1 of EndTxn. UNKNOWN_PRODUCER_ID makes it request its next epoch before abort_transaction
// returns. The Java client, which sends later versions, would report the abort as failed. It learns its epoch when it
// adds partitions to its next transaction.
//
// Produce and TxnOffsetCommit first add their partitions to the transaction (AddImplicit) or verify them (BeginWrite,
// VerifyOffsets). As in Kafka, their error codes depend on the result of this step.
func TxnCodeFor(api kmsg.Key, version, code int16) int16 {
	switch code {
	case kerr.ProducerFenced.Code:
		return fencedCodeFor(api, version)
	case kerr.TransactionAbortable.Code:
		if api == kmsg.Produce && version < 11 || api == kmsg.TxnOffsetCommit && version < 4 {
			return kerr.InvalidTxnState.Code
		}
	case kerr.UnknownProducerID.Code:
		if api == kmsg.EndTxn && version >= 2 {
			return 0
		}
	case kerr.ConcurrentTransactions.Code:
		if api == kmsg.Produce && version < 12 {
			return kerr.NotEnoughReplicas.Code
		}
	case kerr.CoordinatorLoadInProgress.Code, kerr.CoordinatorNotAvailable.Code, kerr.NotCoordinator.Code:
		switch {
		case api == kmsg.Produce:
			return kerr.NotEnoughReplicas.Code
		case api == kmsg.TxnOffsetCommit && version < 2 && code == kerr.CoordinatorLoadInProgress.Code:
			return kerr.CoordinatorNotAvailable.Code
		}
	}
	return code
}

func fencedCodeFor(api kmsg.Key, version int16) int16 {
	old := false
	switch api {
	case kmsg.InitProducerID:
		old = version < 4
	case kmsg.AddPartitionsToTxn, kmsg.AddOffsetsToTxn, kmsg.EndTxn:
		old = version < 2
	case kmsg.Produce, kmsg.TxnOffsetCommit:
		old = true
	}
	if old {
		return kerr.InvalidProducerEpoch.Code
	}
	return kerr.ProducerFenced.Code
}

// TxnCode translates an error code for the version of the request, and counts it.
func (k *Call) TxnCode(code int16) int16 {
	code = TxnCodeFor(k.API.Key, k.Version, code)
	k.CountError(code)
	return code
}
