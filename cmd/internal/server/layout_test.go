package server

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/upstream"
	"github.com/kcoord/kcoord/cmd/internal/brokersettings"
	"github.com/kcoord/kcoord/cmd/internal/sidecars"
	"github.com/kcoord/kcoord/internal/cluster"
)

func TestTakeLooksAtTheBrokersItself(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, live := &server{brokerSettings: brokersettings.New(zerolog.Nop())}, []int32{1}
		s.layout.look = func() {
			s.setLayout(&sidecars.Facts{Placement: sidecars.Placement{Live: live, Replicas: map[string][]int32{sidecars.OffsetsTopic: live}}}, false)
		}
		if err := s.checkOffsetsReplicas(); err != nil {
			t.Errorf("with a single broker: %v", err)
		}
		live = []int32{1, 2}
		time.Sleep(layoutInterval / 10)
		if s.checkOffsetsReplicas() == nil {
			t.Error("a group may be taken, although a broker without a sidecar has come")
		}
	})
}

func TestTakeOfManyGroupsWaitsOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, began := &server{}, time.Now()
		s.layout.look = func() { time.Sleep(upstreamTimeout) }
		for range 100 {
			if s.checkOffsetsReplicas() == nil {
				t.Fatal("a group may be taken, although the brokers are unknown")
			}
		}
		if waited := time.Since(began); waited > upstreamTimeout {
			t.Errorf("the refusals took %s", waited)
		}
	})
}

// restarting is a cluster whose broker 1 advertises an address, which it reports only from a time on.
type restarting struct {
	sync.Mutex
	live       []int32 // nil: Metadata fails
	advertised string
	answersAt  time.Time
}

func (c *restarting) Send(_ context.Context, node int32, req kmsg.Request) (kmsg.Response, error) {
	c.Lock()
	defer c.Unlock()
	if c.live == nil || node == 1 && time.Now().Before(c.answersAt) {
		return nil, errors.New("connection refused")
	}
	if req, is := req.(*kmsg.MetadataRequest); is {
		resp := &kmsg.MetadataResponse{Topics: make([]kmsg.MetadataResponseTopic, len(req.Topics))}
		for _, id := range c.live {
			resp.Brokers = append(resp.Brokers, kmsg.MetadataResponseBroker{NodeID: id})
		}
		return resp, nil
	}
	return &kmsg.DescribeConfigsResponse{Resources: []kmsg.DescribeConfigsResponseResource{
		{Configs: []kmsg.DescribeConfigsResponseResourceConfig{{Name: "advertised.listeners", Value: new(c.advertised)}}},
	}}, nil
}

func TestTakeNeverSeesTheSettingsFromBeforeARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, s := &restarting{}, &server{brokerSettings: brokersettings.New(zerolog.Nop()), upstream: &upstream.Broker{}}
		go s.brokerSettings.Run(t.Context(), c)
		s.layout.look = s.newLook(t.Context(), cluster.Broker(c, cluster.AnyBroker))
		both := []int32{1, 2}
		for i, step := range []struct {
			live             []int32
			advertised, want string
			silence          time.Duration
		}{
			{both, "a", "a", 0},
			{[]int32{2}, "b", "a", 0},
			{both, "b", "b", time.Second / 2},
			{nil, "c", "b", 0},
			{both, "c", "c", 0},
			{[]int32{2}, "d", "c", 0},
			{both, "d", "", time.Hour},
		} {
			time.Sleep(layoutFreshness)
			synctest.Wait()
			c.Lock()
			c.live, c.advertised, c.answersAt = step.live, step.advertised, time.Now().Add(step.silence)
			c.Unlock()
			if got := s.layout.current().Settings[1]["advertised.listeners"]; got != step.want {
				t.Errorf("step %d: a take sees %q, want %q", i, got, step.want)
			}
		}
	})
}
