package kafka

import (
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kcoord/kcoord/api/kafka/access"
	"github.com/kcoord/kcoord/api/kafka/proxy"
	"github.com/kcoord/kcoord/api/kafka/upstream"
	"github.com/kcoord/kcoord/coordinator"
)

// Error codes that this package sets. The coordinator sets the error codes of groups.
var (
	codeUnknownTopicOrPartition    = kerr.UnknownTopicOrPartition.Code
	codeUnknownTopicID             = kerr.UnknownTopicID.Code
	codeNotAvailable               = kerr.CoordinatorNotAvailable.Code
	codeLoading                    = kerr.CoordinatorLoadInProgress.Code
	codeNotCoordinator             = kerr.NotCoordinator.Code
	codeGroupNotFound              = kerr.GroupIDNotFound.Code
	codeIllegalGeneration          = kerr.IllegalGeneration.Code
	codeUnknownMember              = kerr.UnknownMemberID.Code
	codeInconsistentProtocol       = kerr.InconsistentGroupProtocol.Code
	codeInvalidRequest             = kerr.InvalidRequest.Code
	codeUnsupportedVersion         = kerr.UnsupportedVersion.Code
	codeTopicAuthorizationFailed   = kerr.TopicAuthorizationFailed.Code
	codeGroupAuthorizationFailed   = kerr.GroupAuthorizationFailed.Code
	codeClusterAuthorizationFailed = kerr.ClusterAuthorizationFailed.Code
	codeRebootstrap                = kerr.RebootstrapRequired.Code
)

// Errors that end a connection.
var (
	errUnknownAPI = errors.New("kcoord does not serve this API")
	errVersion    = errors.New("kcoord does not serve this version of the API")
	errDenied     = errors.New("the client must not use request versions that Kafka 4 removed")
	errBrokerIdle = fmt.Errorf("%w while it was idle", proxy.ErrBroker)
	errBrokerSlow = fmt.Errorf("%w: it did not answer within %s", proxy.ErrBroker, askTimeout)
	errSockets    = errors.New("too many connections for the limit of open files: raise the limit (LimitNOFILE, ulimit -n), or set max.connections")
	errLimit      = errors.New("too many connections (max.connections or max.connections.per.ip)")
	errIdle       = errors.New("the connection was idle for connections.max.idle.ms")
	errClientGone = errors.New("the client closed the connection")
	errRefused    = errors.New("a transaction refused records that were sent with acks=0, and such requests have no response")
	errSlowReader = errors.New("an old client did not read its response within a minute")
	errDrained    = errors.New("kcoord is shutting down")
)

// code returns Kafka's code for an error of the coordinator, or for a missing right.
func code(err error) int16 {
	switch {
	case err == nil:
		return 0
	case errors.Is(err, coordinator.ErrNotCoordinator):
		return codeNotCoordinator
	case errors.Is(err, coordinator.ErrLoading):
		return codeLoading
	case errors.Is(err, coordinator.ErrNoTransactions):
		return codeUnsupportedVersion
	case errors.Is(err, upstream.ErrUnavailable):
		return codeNotAvailable
	}
	if denial, ok := errors.AsType[*access.Denial](err); ok {
		return denial.Code
	}
	return kerr.UnknownServerError.Code
}
