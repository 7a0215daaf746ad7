package kafka

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// lookUp sends the FindCoordinator requests of kafkajs.
func lookUp(c *client, times int) *client {
	for range times {
		do[*kmsg.FindCoordinatorResponse](c, 2, &kmsg.FindCoordinatorRequest{CoordinatorType: transactionCoordinator, CoordinatorKey: "x"})
	}
	return c
}

// openTransaction returns the request that commits it.
func openTransaction(c *client, id string) *kmsg.EndTxnRequest {
	p := begin(c, id)
	do[*kmsg.AddOffsetsToTxnResponse](c, 1, &kmsg.AddOffsetsToTxnRequest{TransactionalID: id, Group: "g", ProducerID: p.ProducerID})
	return &kmsg.EndTxnRequest{TransactionalID: id, ProducerID: p.ProducerID, Commit: true}
}

func TestOnlyKafkaJSCommitsOverAnOlderConnection(t *testing.T) {
	leader := newLeadingServer(t)
	for node, s := range map[string]*testServer{"leader": leader, "follower": followerOf(t, leader)} {
		for name, tc := range map[string]struct {
			older   *client
			version int16
			commits bool
		}{
			"kafkajs":         {lookUp(s.client(), 3), 1, true},
			"old sarama":      {lookUp(s.client(), 2), 1, false},
			"librdkafka":      {lookUp(greeted(s.client()), 3), 1, false},
			"another version": {lookUp(s.client(), 3), 3, false},
		} {
			end := openTransaction(greeted(leader.client()), node+name)
			if !tc.commits {
				tc.older.send(tc.version, end)
				tc.older.closed()
			} else if code := do[*kmsg.EndTxnResponse](tc.older, tc.version, end).ErrorCode; code != 0 {
				t.Errorf("%s at the %s: error %d", name, node, code)
			}
		}
	}
}

func TestConnectionOfKafkaJSOutlivesItsSession(t *testing.T) {
	s := newLeadingServer(t)
	f, q := newFollowingServer(t)
	endSession := q.followServer(t, s)
	c, sarama := lookUp(f.client(), 3), lookUp(f.client(), 2)
	end := openTransaction(c, "x")
	endSession()
	q.followServer(t, s)
	do[*kmsg.HeartbeatResponse](sarama, 3, heartbeatOf("g")) // this gives it the highest number
	sarama.send(1, end)
	sarama.closed()
	if code := do[*kmsg.EndTxnResponse](c, 1, end).ErrorCode; code != 0 {
		t.Errorf("error %d", code)
	}
}
