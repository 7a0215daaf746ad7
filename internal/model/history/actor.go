package history

import (
	"context"
	"slices"
	"strings"
)

// AnyMember is the MemberID of Event.Presumed if the group had members, but kcoord does not know which of them had the event's
// partitions.
const AnyMember = "?"

type actorKey struct{}

// WithActor returns a context that names the operator behind a call.
func WithActor(ctx context.Context, by Actor) context.Context {
	return context.WithValue(ctx, actorKey{}, by)
}

// ActorOf returns the actor that WithActor has stored in ctx, or the zero Actor.
func ActorOf(ctx context.Context) Actor {
	by, _ := ctx.Value(actorKey{}).(Actor)
	return by
}

// The default client ids of tools that reset offsets. The admin clients of franz-go, librdkafka and Sarama are not listed,
// because they have the same ids as the consumers of these libraries.
var (
	toolIDs      = []string{"kadm", "kcl", "rpk", "redpanda-console"}
	toolPrefixes = []string{"adminclient", "kafkactl", "kafka-ui-admin", "kafbat-ui-admin"}
)

// HasToolID reports whether the actor has the client id of an admin tool. Some applications commit with such an id, too.
func (a *Actor) HasToolID() bool { return a.hasID(toolIDs, toolPrefixes) }

// The default client ids of libraries. A consumer shares them with any script that uses the same library.
var (
	defaultIDs      = []string{"", "rdkafka", "sarama", "kgo", "kafkajs"}
	defaultPrefixes = []string{"consumer-", "kafka-python-", "aiokafka-"}
)

func (a *Actor) hasDefaultID() bool { return a.hasID(defaultIDs, defaultPrefixes) }

func (a *Actor) hasID(ids, prefixes []string) bool {
	return slices.Contains(ids, a.ClientID) || slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(a.ClientID, p) })
}

// IsMember reports whether the actor has committed as a member of the group.
func (a *Actor) IsMember() bool { return a.MemberID != "" && a.Generation >= 0 }
