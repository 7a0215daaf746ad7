package rig

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// Protocol is a value of a consumer's group.protocol, and the type of its group.
type Protocol string

// The protocols of consumers.
const (
	Classic  Protocol = "classic"
	Consumer Protocol = "consumer" // KIP-848
)

// Protocols lists all protocols.
var Protocols = []Protocol{Classic, Consumer}

// Franz adds the protocol to the options of a franz-go consumer. franz-go silently falls back to the classic protocol,
// so tests should call AwaitGroup.
func (p Protocol) Franz(options ...kgo.Opt) []kgo.Opt {
	if p == Consumer {
		return append([]kgo.Opt{kgo.ServerSideBalancer()}, options...)
	}
	return options
}

// AwaitGroup waits until a group is listed with the protocol as its type.
func (p Protocol) AwaitGroup(t T, client *kgo.Client, group string) {
	t.Helper()
	Retry(t, fmt.Sprintf("group %s to have the type %s", group, p), func() error {
		groups, err := kadm.NewClient(client).ListGroupsByType(t.Context(), []string{string(p)})
		if _, isListed := groups[group]; err == nil && !isListed {
			return fmt.Errorf("the groups of this type are %v", groups.Groups())
		}
		return err
	})
}

// WithHeartbeats returns a copy of the settings of kcoord or Kafka that makes the consumer protocol faster. Members send
// heartbeats at the interval, and assignments are computed without a delay.
func (s Settings) WithHeartbeats(interval time.Duration) Settings {
	ms := fmt.Sprint(interval.Milliseconds())
	all := Settings{
		"group.consumer.heartbeat.interval.ms": ms, "group.consumer.min.heartbeat.interval.ms": ms, "group.consumer.assignment.interval.ms": "0",
	}
	return Merge(all, s)
}

// WithSessions returns a copy of the settings of kcoord or Kafka with a session timeout for the consumer protocol.
func (s Settings) WithSessions(timeout time.Duration) Settings {
	ms := fmt.Sprint(timeout.Milliseconds())
	all := Settings{"group.consumer.session.timeout.ms": ms, "group.consumer.min.session.timeout.ms": ms, "group.consumer.max.session.timeout.ms": ms}
	return Merge(all, s)
}
