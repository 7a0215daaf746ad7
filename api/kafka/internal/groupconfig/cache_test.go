package groupconfig

import (
	"context"
	"fmt"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/group"
)

// All sleeps in this file use fake time.

// fakeBroker gives all groups the same heartbeat interval. Its default for the session timeout differs from kcoord's.
type fakeBroker struct {
	interval, code, described, warnings atomic.Int32
	hangs                               atomic.Bool
}

func (*fakeBroker) CanDescribe() bool { return true }
func (*fakeBroker) Close()            {}

func (b *fakeBroker) Write(line []byte) (int, error) {
	b.warnings.Add(1)
	return len(line), nil
}

func (b *fakeBroker) Describe(ctx context.Context, req *kmsg.DescribeConfigsRequest) (*kmsg.DescribeConfigsResponse, error) {
	if b.hangs.Load() {
		select {
		case <-time.After(3 * time.Second):
		case <-ctx.Done():
		}
		return nil, os.ErrDeadlineExceeded
	}
	resp := &kmsg.DescribeConfigsResponse{}
	for _, r := range req.Resources {
		b.described.Add(1)
		resp.Resources = append(resp.Resources, kmsg.DescribeConfigsResponseResource{
			ErrorCode: int16(b.code.Load()), ResourceName: r.ResourceName, Configs: []kmsg.DescribeConfigsResponseResourceConfig{
				{Name: heartbeatInterval, Value: new(fmt.Sprint(b.interval.Load())), Source: kmsg.ConfigSourceGroupConfig},
				{Name: sessionTimeout, Value: new("50000"), Source: kmsg.ConfigSourceStaticBrokerConfig},
			},
		})
	}
	return resp, nil
}

func withCache(t *testing.T, test func(*testing.T, *Cache, *fakeBroker)) {
	synctest.Test(t, func(t *testing.T) {
		b := &fakeBroker{}
		b.interval.Store(7000)
		c := New(b, zerolog.New(b))
		settings := func(session, heartbeat time.Duration) group.ConsumerSettings {
			return group.ConsumerSettings{SessionTimeout: session * time.Second, HeartbeatInterval: heartbeat * time.Second}
		}
		c.Configure(settings(45, 5), settings(45, 5), settings(60, 15))
		go c.Run(t.Context())
		test(t, c, b)
	})
}

// expect sends a heartbeat of group g. An interval of 0 stands for the defaults.
func expect(t *testing.T, c *Cache, isJoining bool, interval time.Duration) {
	t.Helper()
	s, isOwn := c.Get(t.Context(), "g", time.Now(), isJoining)
	if s.HeartbeatInterval != interval || isOwn && s.SessionTimeout != 45*time.Second {
		t.Fatalf("got %+v, want an interval of %s", s, interval)
	}
	synctest.Wait()
}

func TestChanges(t *testing.T) {
	withCache(t, func(t *testing.T, c *Cache, b *fakeBroker) {
		expect(t, c, false, 7*time.Second) // the first heartbeat after a failover
		b.interval.Store(8000)             // directly at the broker
		time.Sleep(maxAge)
		expect(t, c, false, 7*time.Second)
		expect(t, c, false, 8*time.Second)

		c.Changed([]string{"g"})
		expect(t, c, false, 8*time.Second) // the broker lags
		b.interval.Store(99_000)
		expect(t, c, false, 15*time.Second) // the limit
	})
}

func TestBrokerThatHangs(t *testing.T) {
	withCache(t, func(t *testing.T, c *Cache, b *fakeBroker) {
		expect(t, c, true, 7*time.Second)
		b.hangs.Store(true)
		for _, wait := range []time.Duration{maxWait, 0} { // only the first join waits
			time.Sleep(maxAge)
			began := time.Now()
			expect(t, c, true, 7*time.Second)
			if time.Since(began) != wait {
				t.Errorf("a join has waited for %s, want %s", time.Since(began), wait)
			}
		}
	})
}

func TestDenied(t *testing.T) {
	withCache(t, func(t *testing.T, c *Cache, b *fakeBroker) {
		b.code.Store(int32(kerr.GroupAuthorizationFailed.Code))
		for range 3 {
			expect(t, c, true, 0)
			time.Sleep(deniedAge / 2)
		}
		if b.described.Load() != 2 || b.warnings.Load() != 1 {
			t.Errorf("%d questions and %d warnings", b.described.Load(), b.warnings.Load())
		}
	})
}

func TestLoadAndMemoryAreBounded(t *testing.T) {
	withCache(t, func(t *testing.T, c *Cache, b *fakeBroker) {
		for range 2 {
			time.Sleep(maxAge)
			b.described.Store(0)
			for i := range 5000 {
				c.Get(t.Context(), fmt.Sprint(i), time.Now(), false)
			}
		}
		time.Sleep(time.Second - time.Millisecond)
		if n := b.described.Load(); n > 1000 {
			t.Errorf("%d groups were described in a second", n)
		}
		time.Sleep(time.Minute)
		long := strings.Repeat("x", 32_000)
		for i := range 2000 {
			c.Get(t.Context(), fmt.Sprint(long, i), time.Now(), true)
		}
		expect(t, c, true, 7*time.Second)
		if c.bytes > maxBytes {
			t.Errorf("the cache has %d bytes", c.bytes)
		}
	})
}
