package txn

import "github.com/twmb/franz-go/pkg/kerr"

const none int16 = 0

// Error codes of the newest API versions. api/kafka translates them for older versions.
var (
	unknownServerError        = kerr.UnknownServerError.Code
	coordinatorLoadInProgress = kerr.CoordinatorLoadInProgress.Code
	invalidRequest            = kerr.InvalidRequest.Code
	illegalGeneration         = kerr.IllegalGeneration.Code
	invalidProducerEpoch      = kerr.InvalidProducerEpoch.Code
	invalidTxnState           = kerr.InvalidTxnState.Code
	invalidProducerIDMapping  = kerr.InvalidProducerIDMapping.Code
	invalidTransactionTimeout = kerr.InvalidTransactionTimeout.Code
	concurrentTransactions    = kerr.ConcurrentTransactions.Code
	unknownProducerID         = kerr.UnknownProducerID.Code
	producerFenced            = kerr.ProducerFenced.Code
	transactionalIDNotFound   = kerr.TransactionalIDNotFound.Code
	transactionAbortable      = kerr.TransactionAbortable.Code
	invalidRegularExpression  = kerr.InvalidRegularExpression.Code
)
