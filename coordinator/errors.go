package coordinator

import (
	"errors"

	"github.com/kcoord/kcoord/coordinator/shard"
	"github.com/kcoord/kcoord/internal/model/ownership"
)

// Errors that a Node replies with. api/kafka maps them to Kafka's codes.
var (
	// ErrNotCoordinator means that the shard failed, or was closed, before the request was durable. The request may
	// have taken effect. Kafka: NOT_COORDINATOR.
	ErrNotCoordinator = shard.ErrFailed
	// ErrLoading means that the shard cannot be read now, or that the disk is full. Kafka: COORDINATOR_LOAD_IN_PROGRESS.
	ErrLoading = shard.ErrLoading
	// ErrAtBroker means that the broker owns the group or transactional id. Nothing has changed.
	ErrAtBroker = ownership.ErrAtBroker
	// ErrNoTransactions means that transactions need a newer finalized metadata.version.
	ErrNoTransactions = errors.New("the finalized metadata.version is lower than 0.11.0, which introduced transactions")
)
