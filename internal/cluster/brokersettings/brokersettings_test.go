package brokersettings

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// fakeCluster has brokers 0, 1, … Each has a value for the key k, or is "absent" from Metadata, "hangs" or "denies".
type fakeCluster struct {
	mu         sync.Mutex
	brokers    []string
	topicLimit string // of __consumer_offsets, or "denies"
	denials    int
	log        strings.Builder
}

func (c *fakeCluster) Write(line []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.log.Write(line)
}

func (c *fakeCluster) Send(ctx context.Context, node int32, req kmsg.Request) (kmsg.Response, error) {
	c.mu.Lock()
	brokers, topicLimit := c.brokers, c.topicLimit
	c.mu.Unlock()
	if len(brokers) == 0 {
		return nil, errors.New("connection refused")
	}
	if resp, is := req.ResponseKind().(*kmsg.MetadataResponse); is {
		for i, state := range brokers {
			if state != "absent" {
				resp.Brokers = append(resp.Brokers, kmsg.MetadataResponseBroker{NodeID: int32(i)})
			}
		}
		return resp, nil
	}
	var r kmsg.DescribeConfigsResponseResource
	key, value := "k", brokers[node]
	if req.(*kmsg.DescribeConfigsRequest).Resources[0].ResourceName == "__consumer_offsets" {
		key, value = "max.message.bytes", topicLimit
	}
	switch value {
	case "hangs":
		<-ctx.Done()
		return nil, ctx.Err()
	case "denies":
		c.mu.Lock()
		defer c.mu.Unlock()
		c.denials++
		r.ErrorCode = kerr.ClusterAuthorizationFailed.Code
	default:
		r.Configs = []kmsg.DescribeConfigsResponseResourceConfig{{Name: key, Value: &value}, {Name: "hidden"}}
	}
	return &kmsg.DescribeConfigsResponse{Resources: []kmsg.DescribeConfigsResponseResource{r}}, nil
}

type step struct {
	brokers string
	wait    time.Duration // 0: wake the watcher
	want    string
}

func runSteps(t *testing.T, steps ...step) *fakeCluster {
	c := &fakeCluster{}
	synctest.Test(t, func(t *testing.T) {
		w := New(zerolog.New(c))
		var latest Known
		go w.Run(t.Context(), c)
		for _, s := range steps {
			synctest.Wait()
			c.mu.Lock()
			c.brokers = strings.Fields(s.brokers)
			c.mu.Unlock()
			if s.wait == 0 {
				w.Wake()
			}
			time.Sleep(s.wait)
			synctest.Wait()
			select {
			case latest = <-w.Updates():
			default:
			}
			if got := strings.ReplaceAll(fmt.Sprint(latest.IsPending, latest.Values), "map", ""); got != s.want {
				t.Errorf("%+v: got %s", s, got)
			}
			if !reflect.DeepEqual(w.Latest(), latest) {
				t.Errorf("%+v: Latest returns %v, but the update has %v", s, w.Latest(), latest)
			}
			if denies := strings.Contains(s.brokers, "denies"); s.brokers != "" && latest.IsRefused != denies {
				t.Errorf("%+v: refused: %t", s, latest.IsRefused)
			}
		}
	})
	return c
}

func TestBrokersComeAndGo(t *testing.T) {
	c := runSteps(t,
		step{"", time.Minute, "true []"},
		step{"1 hangs", time.Minute, "true [0:[k:1]]"},
		step{"1 2", time.Minute, "false [0:[k:1] 1:[k:2]]"},
		step{"", 2 * time.Hour, "false [0:[k:1] 1:[k:2]]"},
		step{"3 2", 0, "false [0:[k:3] 1:[k:2]]"},
		step{"4 hangs", 2 * time.Hour, "false [0:[k:4] 1:[k:2]]"},
		step{"4 absent", 50 * time.Minute, "false [0:[k:4] 1:[k:2]]"},
		step{"4 absent", 11 * time.Minute, "false [0:[k:4]]"},
		step{"5 absent", interval, "false [0:[k:5]]"},
	)
	if log := c.log.String(); strings.Count(log, "not all brokers have reported") != 1 || strings.Count(log, `"all brokers have reported`) != 1 {
		t.Errorf("log: %s", log)
	}
}

func TestAccountWithoutTheRight(t *testing.T) {
	c := runSteps(t,
		step{"denies", 9 * time.Minute, "false []"},
		step{"1", 0, "false [0:[k:1]]"},
		step{"denies", time.Minute, "false [0:[k:1]]"},
	)
	if log := c.log.String(); c.denials != 3 || strings.Count(log, "cannot tell") != 2 {
		t.Errorf("%d denials; log: %s", c.denials, log)
	}
}

func TestNewBrokerIsPending(t *testing.T) {
	runSteps(t,
		step{"1", time.Minute, "false [0:[k:1]]"},
		step{"1 hangs", time.Minute, "true [0:[k:1]]"},
		step{"1 2", time.Minute, "false [0:[k:1] 1:[k:2]]"},
	)
}

func TestRefusalLastsUntilAnAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, w := &fakeCluster{}, New(zerolog.Nop())
		go w.Run(t.Context(), c)
		for _, s := range []struct {
			brokers   string
			isRefused bool
		}{{"1 denies", true}, {"1 hangs", true}, {"1 absent", true}, {"1 2", false}} {
			c.mu.Lock()
			c.brokers = strings.Fields(s.brokers)
			c.mu.Unlock()
			time.Sleep(2 * refusalPause)
			if got := w.Latest(); got.IsRefused != s.isRefused || got.IsPending {
				t.Errorf("%s: got %+v", s.brokers, got)
			}
		}
	})
}

func TestLimitOfTheOffsetsTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, w := &fakeCluster{brokers: []string{"1"}, topicLimit: "denies"}, New(zerolog.Nop())
		go w.Run(t.Context(), c)
		time.Sleep(time.Minute + time.Second)
		b := <-w.Updates()
		c.mu.Lock()
		if b.IsRefused || b.IsPending || c.denials != 1 {
			t.Errorf("got %+v after %d denials", b, c.denials)
		}
		c.topicLimit = "5000000"
		c.mu.Unlock()
		w.Wake()
		synctest.Wait()
		select {
		case b = <-w.Updates():
		default:
		}
		if b.OffsetsBatchBytes != 5_000_000 {
			t.Errorf("got %+v after the grant", b)
		}
	})
}
