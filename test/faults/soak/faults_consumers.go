package main

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/rawclient"
)

// consumerJoin returns a heartbeat that joins a consumer group. Member ids are reused, because sessions are long.
func consumerJoin(group string, client int) *kmsg.ConsumerGroupHeartbeatRequest {
	return (&rawclient.Member{Group: group, ID: fmt.Sprint("bad-", client), Topics: []string{topicName}}).Request()
}

// neverRevoke keeps its partitions until the rebalance timeout fences it.
func neverRevoke(ctx context.Context, b *badRun, client int) error {
	req := consumerJoin("stubborn", client)
	req.RebalanceTimeoutMillis = 500
	return b.repeatOn(ctx, 20, 100*time.Millisecond, func(w *rawclient.Conn, _ int) error {
		resp, err := rawclient.Do(w, req, kmsg.NewPtrConsumerGroupHeartbeatResponse())
		req.MemberEpoch, req.Topics = resp.MemberEpoch, nil
		return err
	})
}

// resubscribe rejoins with topics that do not exist, and with new regular expressions.
func resubscribe(ctx context.Context, b *badRun, client int) error {
	req, name := consumerJoin("fickle", client), fmt.Sprintf("not-there-%x", b.randomBytes(8))
	req.SubscribedTopicNames, req.SubscribedTopicRegex = []string{name}, new(name+"|so.*")
	return b.sendOnce(ctx, req)
}

func badPatterns(ctx context.Context, b *badRun, client int) error {
	patterns := []string{"(", "(a{1000}){1000}", strings.Repeat("(", 20_000), strings.Repeat("(a|b)*", 5000), strings.Repeat(`\pL{1000}`, 100)}
	return b.repeatOn(ctx, len(patterns), 100*time.Millisecond, func(w *rawclient.Conn, i int) error {
		req := consumerJoin("irregular", client)
		req.SubscribedTopicRegex = &patterns[i]
		_, err := rawclient.Do(w, req, req.ResponseKind())
		return err
	})
}

func sameConsumerInstance(ctx context.Context, b *badRun, client int) error {
	req := consumerJoin("consumer-twins", client)
	req.InstanceID = new("one")
	if err := b.sendOnce(ctx, req); err != nil {
		return err
	}
	req.MemberEpoch = -2
	return b.sendOnce(ctx, req)
}

// consumerUnknown sends heartbeats and leaves as an unknown member, to good groups of both protocols.
func consumerUnknown(ctx context.Context, b *badRun, _ int) error {
	return b.repeatOn(ctx, 200, 10*time.Millisecond, func(w *rawclient.Conn, i int) error {
		m := rawclient.Member{Group: fmt.Sprintf("good-%d", i/2%b.Groups), ID: "unknown", Epoch: []int32{1, -1}[i%2]}
		_, err := rawclient.Do(w, m.Request(), kmsg.NewPtrConsumerGroupHeartbeatResponse())
		return err
	})
}

// migrate adds a member with the consumer protocol to a classic group, and removes it again.
func migrate(ctx context.Context, b *badRun, client int) error {
	join := rawclient.JoinRequest("nomads", "", shortSession)
	join.InstanceID, join.Protocols[0].Metadata = new("one"), (&kmsg.ConsumerMemberMetadata{Topics: []string{topicName}}).AppendTo(nil)
	leave := consumerJoin(join.Group, client)
	leave.MemberEpoch = -1
	steps := []kmsg.Request{join, consumerJoin(join.Group, client), leave}
	return b.repeatOn(ctx, len(steps), 20*time.Millisecond, func(w *rawclient.Conn, i int) error {
		_, err := rawclient.Do(w, steps[i], steps[i].ResponseKind())
		return err
	})
}
