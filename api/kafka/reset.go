package kafka

import (
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/proxy"
)

// If a connection is closed in an orderly way before its first response, franz-go assumes that TLS or SASL is missing, and does not
// retry. It does not count the response to ApiVersions. So kcoord resets such a connection if the client should try again.

// retriableReasons are the reasons for closing a connection that a new connection can cure.
var retriableReasons = []error{errOtherSession, errNotRelayed, errPredatesTerm, errStale, errDrained, proxy.ErrBroker}

// reset ends the client's connection with a TCP reset.
func (c *conn) reset() {
	if c.socket != nil && c.socket.SetLinger(0) == nil {
		_ = c.socket.Close() // fails only if the connection is closed
	}
}

// mayBeFranz also matches unknown software names, because applications of franz-go can choose their own. sarama's admin client
// retries only after an orderly close.
func mayBeFranz(software string) bool {
	return !slices.Contains([]string{"", "apache-kafka-java", "sarama"}, software) && !isLibrdkafka(software)
}

// noteResponse disables the reset after the first response, because a reset can discard responses that the client has not read yet.
func (c *conn) noteResponse(k *slot) {
	if k.API.Key != kmsg.ApiVersions && c.needsReset.Load() {
		c.needsReset.Store(false)
	}
}

func (c *conn) resetIfNeeded(reason error) {
	if c.needsReset.Load() && slices.ContainsFunc(retriableReasons, func(err error) bool { return errors.Is(reason, err) }) {
		c.reset()
	}
}
