//go:build kafka && full

package network

import (
	"errors"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/rawclient"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

var (
	metadata = &kmsg.MetadataRequest{Version: 4}
	// largeProduce fills all buffers on the way to a broker that reads nothing.
	largeProduce = &kmsg.ProduceRequest{Version: 7, Acks: 1, Topics: []kmsg.ProduceRequestTopic{
		{Topic: "missing", Partitions: []kmsg.ProduceRequestTopicPartition{{Records: make([]byte, 16<<20)}}},
	}}
)

func TestSilence(t *testing.T) {
	rig.Isolate(t, func(network *rig.Network) {
		s := startSite(t, network)
		t.Run("pause", s.pauseKeepsConnections)
		t.Run("clients", s.silenceReleasesClients)
		t.Run("outage", s.outageKeepsIdleConnections)
		t.Run("produce", s.lostProduceReleasesMarkers)
		t.Run("leader", s.leaderMissesOneBroker)
	})
}

func (s *site) pauseKeepsConnections(t *testing.T) {
	leader := s.Leader()
	cutOff := s.Others(leader)[0]
	idle, waiting, full, lost := s.connect(t, leader), s.connect(t, leader), s.connect(t, leader), s.connect(t, cutOff)
	resume := rig.Pause(t, s.broker)
	defer resume()
	rig.Check(t, waiting.Send(metadata))
	go full.Send(largeProduce)
	go lost.Send(largeProduce)
	time.Sleep(time.Minute) // the length of the fault
	s.cut(t, cutOff)
	awaitEnd(t, lost)
	resume()
	rig.Check(t, idle.Send(metadata))
	for name, c := range map[string]*rawclient.Conn{"idle": idle, "waiting": waiting, "full": full} {
		if _, err := read(c); err != nil {
			t.Errorf("the %s connection: %v", name, err)
		}
	}
	if s.Leader() != leader {
		t.Error("the leader has changed")
	}
}

func (s *site) silenceReleasesClients(t *testing.T) {
	n := s.Others(s.Leader())[0]
	idle, waiting := s.connect(t, n), s.connect(t, n)
	s.cut(t, n)
	rig.Check(t, waiting.Send(metadata))
	awaitEnd(t, waiting)
	awaitEnd(t, idle)
}

func (s *site) outageKeepsIdleConnections(t *testing.T) {
	n := s.Others(s.Leader())[0]
	idle := s.connect(t, n)
	heal := s.network.Unplug(s.hosts[n])
	time.Sleep(16 * time.Second) // the length of the fault
	heal()
	rig.Check(t, idle.Send(metadata))
	_, err := read(idle)
	rig.Check(t, err)
}

func (s *site) lostProduceReleasesMarkers(t *testing.T) {
	const topic = "lost"
	s.createTopic(t, topic)
	p, leader := s.NewProducer(topic, rig.V1), s.Leader()
	old := addressOf(t, s.connect(t, leader))
	rig.Retry(t, "the first write", func() error { return p.WriteOnce(old, topic, "first") })
	s.forgetConnections(t, leader)
	if p.WriteOnce(old, topic, "second") == nil {
		t.Fatal("the connection still works")
	}
	rig.Retry(t, "the second write", func() error { return p.WriteOnce(s.portAt(leader), topic, "second") })
	p.Commit()
	s.expectCommitted(t, topic, "first", "second")
}

func (s *site) leaderMissesOneBroker(t *testing.T) {
	const topic = "missed"
	s.createTopic(t, topic)
	p, leader := s.NewProducer(topic, rig.V2), s.Leader()
	rig.Retry(t, "a write", func() error { return p.WriteOnce(s.portAt(leader), topic, "paid") })
	s.cut(t, leader)
	p.Commit()
	s.expectCommitted(t, topic, "paid")
}

func (s *site) expectCommitted(t *testing.T, topic string, want ...string) {
	if got := s.broker.For(t).Committed(topic); !slices.Equal(got, want) {
		t.Errorf("the committed records are %q, want %q", got, want)
	}
}

// read gives up long before the idle limit ends a connection.
func read(c *rawclient.Conn) ([]byte, error) {
	c.SetReadDeadline(time.Now().Add(90 * time.Second))
	return rawclient.ReadResponse(c.In)
}

func awaitEnd(t *testing.T, c *rawclient.Conn) {
	t.Helper()
	began := time.Now()
	_, err := read(c)
	if err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatalf("the connection is still open: %v", err)
	}
	t.Logf("after %v: %v", time.Since(began), err)
}
