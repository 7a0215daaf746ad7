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
//   - Where the coordinator's address follows the brokers, it may also be older than the producer's previous connection.
//
// A late EndTxn stays harmless, because its producer cannot begin another transaction. But late offsets can join the next one, as in
// Kafka. kafkajs sends no software name, so kcoord recognizes it by its requests. A client that is mistaken for it is as safe as with Kafka.

const (
	// kafkaJSVersion is its version of ApiVersions, FindCoordinator and ListGroups.
	kafkaJSVersion = 2
	// manyLookups tells kafkajs from old releases of sarama, which look for each of their two coordinators once.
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
	if k.Version == kafkaJSVersion && (!c.hasVersions || c.mayBeKafkaJS()) {
		c.kafkaJSSigns = min(c.kafkaJSSigns+1, manyLookups)
	}
}

func (c *conn) mayBeKafkaJS() bool { return c.kafkaJSSigns > 0 }

// exemptKafkaJS applies the two exceptions to the sender of the current request.
func (c *conn) exemptKafkaJS(client txn.Client) txn.Client {
	const newestTxnVersion = 1 // of all its transactional requests
	if !c.mayBeKafkaJS() || c.handling == nil || c.handling.Version != newestTxnVersion {
		return client
	}
	client.PredatesTerm = false
	followsBrokers := c.srv.hasDataBrokers() || c.port.node >= 0
	if followsBrokers && c.kafkaJSSigns >= manyLookups {
		client.Conn = 0
	}
	return client
}

// isListOfKafkaJS reports whether the current request is a ListGroups on a later connection of kafkajs.
func (c *conn) isListOfKafkaJS() bool {
	return !c.hasVersions && c.handling != nil && c.handling.API.Key == kmsg.ListGroups && c.handling.Version == kafkaJSVersion
}
