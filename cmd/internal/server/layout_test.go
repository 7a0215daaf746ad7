package server

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/cmd/internal/brokersettings"
	"github.com/kcoord/kcoord/cmd/internal/sidecars"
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

// settingsCounter is a broker that counts how often its settings are read.
type settingsCounter struct{ atomic.Int32 }

func (c *settingsCounter) Send(_ context.Context, _ int32, req kmsg.Request) (kmsg.Response, error) {
	if req.Key() == kmsg.Metadata.Int16() {
		return &kmsg.MetadataResponse{Brokers: make([]kmsg.MetadataResponseBroker, 1)}, nil
	}
	c.Add(1)
	return &kmsg.DescribeConfigsResponse{Resources: make([]kmsg.DescribeConfigsResponseResource, 1)}, nil
}

func TestSettingsAreReadWhenABrokerReturns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, reads := &server{brokerSettings: brokersettings.New(zerolog.Nop())}, &settingsCounter{}
		go s.brokerSettings.Run(t.Context(), reads)
		for _, step := range []struct {
			live  []int32
			reads int32
		}{{[]int32{1, 2}, 1}, {[]int32{1, 2}, 1}, {[]int32{1}, 1}, {[]int32{1, 2}, 2}} {
			s.setLayout(&sidecars.Facts{Placement: sidecars.Placement{Live: step.live}}, false)
			synctest.Wait()
			if reads.Load() != step.reads {
				t.Errorf("with the brokers %v, the settings were read %d times, want %d", step.live, reads.Load(), step.reads)
			}
		}
	})
}
