package kafka

import (
	"errors"
	"fmt"

	"github.com/kcoord/kcoord/api/kafka/proxy"
)

// Errors that end a connection.
var (
	errUnknownAPI  = errors.New("kcoord does not serve this API")
	errVersion     = errors.New("kcoord does not serve this version of the API")
	errDenied      = errors.New("the client must not use request versions that Kafka 4 removed")
	errBrokerIdle  = fmt.Errorf("%w while it was idle", proxy.ErrBroker)
	errBrokerSlow  = fmt.Errorf("%w: it did not answer within %s", proxy.ErrBroker, askTimeout)
	errSockets     = errors.New("too many connections for the limit of open files: raise the limit (LimitNOFILE, ulimit -n), or set max.connections")
	errLimit       = errors.New("too many connections for kcoord's own max.connections or max.connections.per.ip")
	errIdle        = errors.New("the connection was idle for connections.max.idle.ms")
	errClientGone  = errors.New("the client closed the connection")
	errRefused     = errors.New("a transaction refused records that were sent with acks=0, and such requests have no response")
	errSlowReader  = errors.New("an old client did not read its response within a minute, or within a second while others waited for its memory")
	errOtherKcoord = errors.New("the sender is a kcoord, but no voter of this node's quorum: the sidecars of a cluster must be one quorum; run kcoord check")
	errMisdirected = errors.New("the client keeps sending requests for the leader to this follower")
	errLeaderless  = errors.New("this node reaches no leader, so the client must try another one")
	errWake        = errors.New("a producer of librdkafka may be waiting for a coordinator that has left")
	errFetchAgain  = errors.New("the offsets are not available here or not yet, and the consumer would misread an error code")
	errJoinLater   = errors.New("this connection reaches no broker, and a consumer of librdkafka would hang if it joined its group now")
	errMoved       = errors.New("another gateway has taken over the broker")
	errDrained     = errors.New("kcoord is shutting down")

	errBrokerUnlisted = fmt.Errorf("%w: it is not among the cluster's brokers", proxy.ErrBroker)
)
