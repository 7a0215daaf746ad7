// Package relay has the messages with which a follower lets the leader of its quorum handle a client's requests.
//
// A broker without a sidecar names the leader of an internal topic's partition as the coordinator, whichever node leads
// kcoord's quorum. So a follower must serve the clients that are sent to its broker. It keeps their sockets, their SASL
// sessions and their connections to the broker. The leader runs the handlers, and sends a Question whenever a handler needs
// the client's connection to the broker.
//
// # Late requests
//
// Package coordinator/txn has guards against requests that arrive late on a producer's earlier connection. They compare
// connections by their sequence numbers. These rules keep the guards valid:
//
//   - A follower asks the leader for the numbers in the order in which it accepts the connections, and before their first
//     response. So a producer's later connection has a higher number. For connections to different nodes, this holds only
//     if the client waits for a response on each new connection. Clients that send ApiVersions do so.
//   - A connection is relayed only in the session that has numbered it. In any other session, the follower closes it.
//     If the guards do not apply to its client, the connection gets a new number instead.
//   - If the leader's response is lost, the follower closes the connection. An error code would tell the client that its
//     request is over, although it may still take effect.
//
// A follower relays one request of a connection at a time, so pipelined commits wait there. Their client may time out, and
// send newer commits on its next connection. So the follower closes a connection whose requests wait behind slow ones. If the
// leader is fast, the follower soon writes a response, and that write shows that the client is gone. Until then, an old commit can
// overwrite a newer one, as in Kafka.
//
// Package api/leader encodes the messages with gob. So fields can be added, but not renamed.
package relay

import (
	"context"

	"github.com/kcoord/kcoord/internal/model/entity"
)

// Layout tells a sidecar about the other brokers.
type Layout interface {
	// HasDataBrokers reports whether some brokers have no sidecar. Followers relay requests to the leader only in that case.
	HasDataBrokers() bool
	// HasSidecar reports whether clients reach kcoord at a broker's address.
	HasSidecar(broker int32) bool
	// NamesOtherSidecar reports whether the brokers name the sidecar of another broker as the coordinator of a group or
	// transactional id. The argument broker is the broker behind the asking sidecar.
	NamesOtherSidecar(name entity.Name, broker int32) bool
}

// Request is a client's request, with what the follower knows about its connection.
type Request struct {
	Conn       uint64 // from Leader.NumberConn
	Client     string // host:port
	Principal  string // empty if the client has not authenticated
	Authorizes bool   // the client's rights must be checked
	Logins     int    // changes when the client authenticates again, possibly with other rights
	Broker     int32  // the broker behind the follower
	Frame      []byte // the client's request, including its length prefix

	// KeepsEpoch is always true. It exists for upgrades in which the leader still runs release 0.7.0. Without this field, such a
	// leader would stop producers by ending their epochs.
	KeepsEpoch bool

	// KafkaJSSigns is 0 if the guards against late requests apply to the client. The field must keep this name, because gob drops
	// a renamed field. Access it through IsGuarded and SetUnguarded.
	KafkaJSSigns int
}

// IsGuarded reports whether the guards against late requests apply to the client.
func (r *Request) IsGuarded() bool { return r.KafkaJSSigns == 0 }

// SetUnguarded exempts the client from the guards.
func (r *Request) SetUnguarded() { r.KafkaJSSigns = 1 }

// Question is a request that the leader asks a follower to send on the client's connection to the broker.
type Question struct {
	Conn         uint64
	Purpose      Purpose
	Key, Version int16
	Body         []byte
}

// Purpose tells the follower how to handle a Question.
type Purpose uint8

// The purposes. Nodes exchange these numbers.
const (
	Versions   Purpose = iota + 1 // only return the broker's versions of the API
	Pass                          // pass the client's request through; the broker may park it
	Ask                           // send a request of kcoord, while the client waits
	Background                    // like Ask, between the client's requests
)

// Answer is the broker's response to a Question.
type Answer struct {
	Body        []byte
	First, Last int16 // for Versions; Last is negative if the broker lacks the API
	Failed      bool
}

// Asker sends a Question, and waits for the Answer.
type Asker func(Question) Answer

// Leader is a follower's session with the leader.
type Leader interface {
	// NumberConn asks for the number of a new connection, and does not block. Later calls get higher numbers. The caller must
	// call the returned function, which waits for the number.
	NumberConn() (await func(context.Context) (uint64, error))
	// Relay returns the leader's response to a request. The bytes begin with the correlation id. Relay gives up when stop is
	// closed. The callback in the argument broker answers the leader's questions until CloseConn is called.
	Relay(stop <-chan struct{}, r Request, broker Asker) ([]byte, error)
	// CloseConn releases a connection that Relay has used.
	CloseConn(conn uint64)
}

// Handler is the leader's Kafka server during one term.
type Handler interface {
	NumberConn() uint64
	// Open creates the leader's end of a relayed connection. It does not block.
	Open(first Request, broker Asker) (Conn, error)
}

// Conn is the leader's end of a relayed connection.
type Conn interface {
	// Handle returns the response to a request. Calls must not overlap. After an error, the connection is closed.
	Handle(Request) ([]byte, error)
	// Close does not block.
	Close()
}
