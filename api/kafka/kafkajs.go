package kafka

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/internal/call"
	"github.com/kcoord/kcoord/coordinator/txn"
)

// The producer of kafkajs keeps a connection to every node, and asks a random one for the coordinator before each request. So it
// reaches a new coordinator over an old connection, which the guard against late requests would close. That ends the producer,
// because kafkajs neither repeats an EndTxn nor requests a new epoch. The guard therefore makes two exceptions:
//
//   - A connection of kafkajs may be older than the term.
//   - With coordinator brokers, or on a gateway's port for a broker, the coordinator's address changes within a term. There, the
//     connection may also be older than the producer's previous one.
//
// A late EndTxn stays harmless, because its producer cannot begin another transaction. But late offsets can join the next one, as in
// Kafka. kafkajs sends no software name, so kcoord recognizes it by its requests. A client that is mistaken for it is as safe as with Kafka.

const (
	// kafkaJSVersion is the version in which kafkajs sends ApiVersions, FindCoordinator and ListGroups.
	kafkaJSVersion = 2
	// kafkaJSTxnVersion is the version in which kafkajs sends all transactional requests.
	kafkaJSTxnVersion = 1
	// manyLookups distinguishes kafkajs from old releases of sarama, which repeat their two lookups only after errors.
	manyLookups = 3
)

// noteVersions counts a sign of kafkajs in an ApiVersions request. kafkajs sends one only on its first connection. Old Java
// clients send the same request to their bootstrap server, but never use that connection for transactions.
func (c *conn) noteVersions(k *call.Call) {
	c.hasVersions, c.kafkaJSSigns = true, 0
	if k.Version == kafkaJSVersion && k.Correlation == 0 {
		c.kafkaJSSigns = 1
	}
}

// noteLookup counts a sign of kafkajs in a FindCoordinator request.
func (c *conn) noteLookup(k *call.Call) {
	if k.Version == kafkaJSVersion && c.greetsLikeKafkaJS() && c.clientID != "sarama" {
		c.kafkaJSSigns = min(c.kafkaJSSigns+1, manyLookups)
	}
}

// signsOfKafkaJS returns how strongly the current request looks like a transactional request of kafkajs.
func (c *conn) signsOfKafkaJS() int {
	switch {
	case c.handling == nil || c.handling.Version != kafkaJSTxnVersion:
		return 0
	case c.clientID == "kafkajs": // the default
		return manyLookups
	}
	return c.kafkaJSSigns
}

// exemptKafkaJS applies the two exceptions to the sender of the current request.
func (c *conn) exemptKafkaJS(client txn.Client) txn.Client {
	signs := c.signsOfKafkaJS()
	if signs == 0 {
		return client
	}
	client.PredatesTerm = false
	followsBrokers := c.srv.hasDataBrokers() || c.port.node >= 0
	if followsBrokers && signs >= manyLookups {
		client.Conn = 0
	}
	return client
}

// outlivesSession reports whether a follower relays the current request, although its connection is older than the session with the
// leader. After a closed connection, a consumer of kafkajs pauses, and does not look for its coordinator again. Any client that might be
// kafkajs may send a consumer's requests. A commit that the network has delayed can then overwrite a newer one, as at the leader and in Kafka.
func (c *conn) outlivesSession(a *call.API) bool {
	if a.IsForTxn || a.Key == kmsg.TxnOffsetCommit {
		return c.signsOfKafkaJS() >= manyLookups
	}
	return c.greetsLikeKafkaJS()
}

func (c *conn) greetsLikeKafkaJS() bool { return !c.hasVersions || c.kafkaJSSigns > 0 }

// isListOfKafkaJS reports whether the current request is a ListGroups on a later connection of kafkajs.
func (c *conn) isListOfKafkaJS() bool {
	return !c.hasVersions && c.handling != nil && c.handling.API.Key == kmsg.ListGroups && c.handling.Version == kafkaJSVersion
}
