package kafka

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator"
)

func TestSilentLibrdkafkaIsWoken(t *testing.T) {
	s := newNodeServer(t, func(*Options, *coordinator.Options) {})
	s.topic("t")
	addOffsets := func(software, id string) (*client, *kmsg.EndTxnRequest) {
		c := s.client()
		do[*kmsg.ApiVersionsResponse](c, 3, &kmsg.ApiVersionsRequest{ClientSoftwareName: software, ClientSoftwareVersion: "1"})
		p := begin(c, id)
		do[*kmsg.AddOffsetsToTxnResponse](c, 0, &kmsg.AddOffsetsToTxnRequest{TransactionalID: id, Group: "g", ProducerID: p.ProducerID})
		return c, &kmsg.EndTxnRequest{TransactionalID: id, ProducerID: p.ProducerID, Commit: true}
	}
	java, endOfJava := addOffsets("apache-kafka-java", "java")
	silent, end := addOffsets("confluent-kafka-python", "silent")
	silent.closed()
	if code := do[*kmsg.EndTxnResponse](s.client(), 1, end).ErrorCode; code != 0 {
		t.Errorf("the commit of the woken producer: error %d", code)
	}
	if code := do[*kmsg.EndTxnResponse](java, 1, endOfJava).ErrorCode; code != 0 {
		t.Errorf("the commit of Java's producer: error %d", code)
	}
}

func TestProducerIsWokenOnceForEachChange(t *testing.T) {
	var w wakeups
	now, first, second := time.Now(), &Role{}, &Role{}
	for _, step := range []struct {
		name    string
		after   time.Duration
		role    *Role
		brokers []int32
		id      string
		want    bool
	}{
		{"after the start", 0, first, []int32{1, 2}, "a", true},
		{"without a change", time.Minute, first, []int32{1, 2}, "a", false},
		{"another producer", time.Minute, first, []int32{1, 2}, "b", true},
		{"long after the change", wakePeriod, first, []int32{1, 2}, "c", false},
		{"after an election", 0, second, []int32{1, 2}, "a", true},
		{"after a broker has left", 0, second, []int32{1}, "a", true},
	} {
		now = now.Add(step.after)
		w.noteCluster(now, step.role, step.brokers)
		if got := w.take(now, step.id); got != step.want {
			t.Errorf("%s: woken: %t", step.name, got)
		}
	}
}

func TestNodeWithoutLeaderClosesUnusedConnectionsOfLibrdkafka(t *testing.T) {
	s, q := newQuorumServer(t)
	connect := func(software string) *client {
		c := s.client()
		do[*kmsg.ApiVersionsResponse](c, 3, &kmsg.ApiVersionsRequest{ClientSoftwareName: software, ClientSoftwareVersion: "1"})
		return c
	}
	q.follow()
	unused, used, java := connect("librdkafka"), connect("librdkafka"), connect("apache-kafka-java")
	do[*kmsg.HeartbeatResponse](used, 3, heartbeatOf("g"))
	s.srv.wakeUnused(time.Now().Add(maxUnusedAge)) // an older connection stays
	lookUp(unused, 1)
	q.role.Store(&Role{})
	s.srv.noteCluster(time.Now().Add(wakeDelay))
	unused.closed()
	lookUp(used, 1)
	lookUp(java, 1)
}

func TestDepartureIsReportedOnce(t *testing.T) {
	var w wakeups
	now := time.Now()
	for i, step := range []struct {
		brokers []int32
		want    bool
	}{{[]int32{1}, false}, {[]int32{1, 2}, false}, {[]int32{1, 2}, false}, {[]int32{2}, false}, {[]int32{2}, true}, {[]int32{2}, false}} {
		now = now.Add(2 * wakeDelay)
		w.noteCluster(now, nil, step.brokers)
		if got := w.takeDeparture(now); got != step.want {
			t.Errorf("step %d: %t", i, got)
		}
	}
}
