package cluster

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// settingsSource has the broker 7 in its Metadata. The value of each setting is the number of the DescribeConfigs request.
type settingsSource struct {
	err    error
	codes  map[string]int16 // by resource
	omits  string           // a resource
	delays map[int32]time.Duration

	mu       sync.Mutex
	requests []string // the node and the resources of each
}

func (s *settingsSource) Send(_ context.Context, node int32, req kmsg.Request) (kmsg.Response, error) {
	if req.Key() == kmsg.Metadata.Int16() {
		return &kmsg.MetadataResponse{Brokers: []kmsg.MetadataResponseBroker{{NodeID: 7}}}, nil
	}
	time.Sleep(s.delays[node])
	s.mu.Lock()
	defer s.mu.Unlock()
	resp := &kmsg.DescribeConfigsResponse{}
	var asked []string
	for _, r := range req.(*kmsg.DescribeConfigsRequest).Resources {
		asked = append(asked, r.ResourceName)
		if r.ResourceName != s.omits {
			resp.Resources = append(resp.Resources, kmsg.DescribeConfigsResponseResource{
				ResourceName: r.ResourceName, ErrorCode: s.codes[r.ResourceName],
				Configs: []kmsg.DescribeConfigsResponseResourceConfig{{Name: r.ConfigNames[0], Value: new(strconv.Itoa(len(s.requests) + 1))}, {Name: "secret"}},
			})
		}
	}
	s.requests = append(s.requests, fmt.Sprint(node, asked))
	return resp, s.err
}

func showSetting(k KnownSettings) string {
	switch {
	case k.IsRefused:
		return "refused " + k.Values["k"]
	case k.Err != nil:
		return "unknown " + k.Values["k"]
	}
	return k.Values["k"]
}

func TestAgeOfSettings(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, s := &SettingsCache{RetryAfter: time.Second}, &settingsSource{}
		for _, step := range []struct {
			name          string
			after, maxAge time.Duration
			err           error
			code          int16
			want          string
		}{
			{name: "the first call", maxAge: time.Minute, want: "1"},
			{name: "fresh", after: 59 * time.Second, maxAge: time.Minute, want: "1"},
			{name: "old", after: time.Second, maxAge: time.Minute, want: "2"},
			{name: "anew", want: "3"},
			{name: "down", err: errors.New("timeout"), want: "unknown 3"},
			{name: "before the retry", maxAge: time.Minute, want: "unknown 3"},
			{name: "the retry", after: time.Second, maxAge: time.Minute, want: "5"},
			{name: "denied", code: kerr.ClusterAuthorizationFailed.Code, want: "refused 5"},
			{name: "a refusal is kept", after: 59 * time.Second, maxAge: time.Minute, want: "refused 5"},
			{name: "a failed login", err: kerr.SaslAuthenticationFailed, want: "unknown 5"},
			{name: "a fault of the broker", code: kerr.UnknownServerError.Code, want: "unknown 5"},
			{name: "a retriable error", code: kerr.RequestTimedOut.Code, want: "unknown 5"},
			{name: "no such API", err: ErrUnsupported, want: "refused 5"},
		} {
			time.Sleep(step.after)
			s.err, s.codes = step.err, map[string]int16{"7": step.code}
			if got := showSetting(c.OfBroker(t.Context(), s, AnyBroker, step.maxAge, "k")); got != step.want {
				t.Errorf("%s: got %q, want %q", step.name, got, step.want)
			}
		}
		if got := c.OfBroker(t.Context(), s, AnyBroker, time.Hour, "other"); got.Values != nil {
			t.Errorf("another name has the values %v", got.Values)
		}
		if s.requests[0] != "7 [7]" {
			t.Errorf("the request for any broker was %s", s.requests[0])
		}
	})
}

func TestSettingsOfAHangingBroker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, s := &SettingsCache{}, &settingsSource{delays: map[int32]time.Duration{1: time.Hour}}
		var calls sync.WaitGroup
		for range 3 {
			calls.Go(func() { c.OfBroker(t.Context(), s, 1, time.Second, "k") })
		}
		synctest.Wait()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if got := showSetting(c.OfBroker(ctx, s, 2, time.Second, "k")); got != "1" {
			t.Errorf("another broker: got %q", got)
		}
		if got := c.OfBroker(ctx, s, 1, time.Second, "k"); !errors.Is(got.Err, context.DeadlineExceeded) {
			t.Errorf("a call that gives up: got %+v", got)
		}
		calls.Wait()
		if len(s.requests) != 2 || len(c.inFlight) > 0 {
			t.Errorf("requests: %v; in flight: %v", s.requests, c.inFlight)
		}
	})
}

func TestSettingsOfSlowBrokersAgeTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, s := &SettingsCache{}, &settingsSource{delays: map[int32]time.Duration{1: 2 * time.Second, 2: 5 * time.Second}}
		for range 10 {
			c.OfBrokers(t.Context(), s, []int32{1, 2}, time.Second, "k")
		}
		if len(s.requests) != 2 {
			t.Errorf("requests: %v", s.requests)
		}
	})
}

func TestSettingsOfTopics(t *testing.T) {
	c, s := &SettingsCache{}, &settingsSource{omits: "omitted", codes: map[string]int16{"denied": kerr.TopicAuthorizationFailed.Code}}
	c.OfTopics(t.Context(), Broker(s, 1), []string{"old", "denied"}, Forever, "k")
	all := c.OfTopics(t.Context(), Broker(s, 1), []string{"old", "denied", "omitted", "new"}, Forever, "k")
	for topic, want := range map[string]string{"old": "1", "denied": "refused ", "omitted": "unknown ", "new": "2"} {
		if got := showSetting(all[topic]); got != want {
			t.Errorf("%s: got %q, want %q", topic, got, want)
		}
	}
	if got := fmt.Sprint(s.requests); got != "[1 [old denied] 1 [omitted new]]" {
		t.Errorf("requests: %s", got)
	}

	var many []string
	for i := range maxCachedSettings + 1 {
		many = append(many, strconv.Itoa(i))
	}
	all = c.OfTopics(t.Context(), Broker(s, 1), many, Forever, "k")
	if len(all) != len(many) || len(c.topics) != maxCachedSettings {
		t.Errorf("%d topics have %d results and %d entries", len(many), len(all), len(c.topics))
	}
}

func TestSettingsNeedAResponseAboutTheBroker(t *testing.T) {
	if values, err := Settings(t.Context(), &settingsSource{omits: "1"}, 1, "k"); err == nil {
		t.Errorf("got %v from an empty response", values)
	}
}

func TestRetentionSettings(t *testing.T) {
	for minutes, want := range map[string]time.Duration{"": 0, "x": 0, "120": 2 * time.Hour, "2147483647": Forever} {
		k := KnownSettings{Values: map[string]string{OffsetsRetentionKey: minutes}}
		if got := k.OffsetsRetention(); got != want {
			t.Errorf("%q minutes: got %s, want %s", minutes, got, want)
		}
	}
	for _, c := range []struct {
		policy, millis string
		want           time.Duration
	}{
		{"", "", 0}, {"delete", "0", time.Millisecond}, {"delete", "-1", Forever}, {"compact", "1000", Forever}, {"compact,delete", "1000", time.Second},
	} {
		k := KnownSettings{Values: map[string]string{CleanupPolicyKey: c.policy, RecordRetentionKey: c.millis}}
		if got := k.RecordRetention(); got != c.want {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}
