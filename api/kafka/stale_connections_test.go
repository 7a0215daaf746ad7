package kafka

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/peer/relay"
)

// openTransaction returns the request that commits it.
func openTransaction(c *client, id string) *kmsg.EndTxnRequest {
	p := begin(c, id)
	do[*kmsg.AddOffsetsToTxnResponse](c, 0, &kmsg.AddOffsetsToTxnRequest{TransactionalID: id, Group: "g", ProducerID: p.ProducerID})
	return &kmsg.EndTxnRequest{TransactionalID: id, ProducerID: p.ProducerID, Commit: true}
}

// TestOnlyTestedLibrariesAreGuarded commits over the older of two connections, as a client with a pool does.
func TestOnlyTestedLibrariesAreGuarded(t *testing.T) {
	leader := newLeadingServer(t)
	for node, s := range map[string]*testServer{"leader": leader, "follower": followerOf(t, leader)} {
		for software, isGuarded := range map[string]bool{
			"apache-kafka-java": true, "kgo": true, "sarama": true, "librdkafka": true, "confluent-kafka-python": true,
			"": false, "kafka-python": false, "platformatic-kafka": false,
		} {
			older := greetedAs(s.client(), software)
			end := openTransaction(greetedAs(s.client(), software), node+software)
			if isGuarded {
				older.send(2, end)
				older.closed()
			} else if code := do[*kmsg.EndTxnResponse](older, 2, end).ErrorCode; code != 0 {
				t.Errorf("%q at the %s: error %d", software, node, code)
			}
		}
	}
}

func TestUnguardedConnectionOutlivesItsSession(t *testing.T) {
	s := newLeadingServer(t)
	f, q := newFollowingServer(t)
	endSession := q.followServer(t, s)
	c, namedLater := f.client(), greetedAs(f.client(), "")
	end := openTransaction(c, "x")
	endSession()
	q.followServer(t, s)
	do[*kmsg.HeartbeatResponse](namedLater, 3, heartbeatOf("g")) // this gives it the highest number
	greeted(namedLater).send(2, end)
	namedLater.closed()
	if code := do[*kmsg.EndTxnResponse](c, 2, end).ErrorCode; code != 0 {
		t.Errorf("error %d", code)
	}
}

// TestGuardInMixedQuorum uses the field as the previous release sends and reads it.
func TestGuardInMixedQuorum(t *testing.T) {
	s := newLeadingServer(t)
	handler := s.srv.Relay(s.srv.o.Quorum.Role())
	for id, signs := range map[string]int{"java": 0, "kafkajs": 3} {
		r := relay.Request{Conn: handler.NumberConn(), Client: "127.0.0.1:1", KafkaJSSigns: signs}
		r.Frame = frame(1, openTransaction(greeted(s.client()), id))
		older, err := handler.Open(r, nil)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := older.Handle(r); (err != nil) != (signs == 0) {
			t.Errorf("%s: %v", id, err)
		}
		older.Close()
	}
	var r relay.Request
	r.SetUnguarded()
	if r.KafkaJSSigns == 0 {
		t.Error("a leader of the previous release would close the connections of kafkajs")
	}
}
