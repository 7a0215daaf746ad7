package check

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/cmd/internal/config"
)

func runWatch(t *testing.T, b *kfake.Cluster) []Finding {
	t.Helper()
	planned, err := config.Load(config.Sources{WatchesOnly: true, Flags: []config.Setting{{Key: "upstream", Value: b.ListenAddrs()[0]}}})
	if err != nil {
		t.Fatal(err)
	}
	return Watch(t.Context(), planned, "")
}

func TestBrokerClocks(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		skew  time.Duration
		level Level
		text  string
	}{
		{time.Hour, Warn, "ahead of this machine's"},
		{-time.Hour, Warn, "behind this machine's"},
		{0, OK, "agree with this machine's clock"},
	} {
		b := startBroker(t, kfake.SeedTopics(1, offsetsTopic))
		client, err := kgo.NewClient(kgo.SeedBrokers(b.ListenAddrs()...))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(client.Close)
		b.ControlKey(kmsg.ListOffsets.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
			b.SleepControl(func() {
				client.ProduceSync(t.Context(), &kgo.Record{Topic: offsetsTopic, Timestamp: time.Now().Add(c.skew)})
			})
			return nil, nil, false
		})
		expect(t, runWatch(t, b), c.level, c.text)
	}
}

func TestIdleClusterHasNoClocksToCompare(t *testing.T) {
	t.Parallel()
	expect(t, runWatch(t, startBroker(t, kfake.SeedTopics(1, offsetsTopic))), OK, "No group has committed during this check")
	expect(t, runWatch(t, startBroker(t)), OK, "No group has committed during this check")
}

func TestOffsetsTopicWithRetention(t *testing.T) {
	t.Parallel()
	b := startBroker(t, kfake.SeedTopics(1, offsetsTopic)) // with the default policy of other topics
	expect(t, runWatch(t, b), Warn, "cleanup.policy=delete")
	expect(t, run(t, "upstream="+b.ListenAddrs()[0], "listen=127.0.0.1:0"), Warn, "cleanup.policy=delete")
}

func TestClocksNeedDescribe(t *testing.T) {
	t.Parallel()
	b := startBroker(t, kfake.SeedTopics(1, offsetsTopic))
	b.ControlKey(kmsg.ListOffsets.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		b.KeepControl()
		if r.(*kmsg.ListOffsetsRequest).Topics[0].Topic != offsetsTopic {
			return nil, nil, false
		}
		resp := r.ResponseKind().(*kmsg.ListOffsetsResponse)
		resp.Topics = []kmsg.ListOffsetsResponseTopic{{Topic: offsetsTopic, Partitions: []kmsg.ListOffsetsResponseTopicPartition{{ErrorCode: kerr.TopicAuthorizationFailed.Code}}}}
		return resp, nil, true
	})
	expect(t, runWatch(t, b), OK, "this check needs Describe on __consumer_offsets.")
}

func TestOffsetsTopicIsRefused(t *testing.T) {
	b := startBroker(t)
	code := kerr.TopicAuthorizationFailed.Code
	refuse := func(r kmsg.Request) (kmsg.Response, error, bool) {
		b.KeepControl()
		if r.(*kmsg.FetchRequest).Topics[0].Topic != offsetsTopic {
			return nil, nil, false
		}
		resp := r.ResponseKind().(*kmsg.FetchResponse)
		resp.Topics = []kmsg.FetchResponseTopic{{Topic: offsetsTopic, Partitions: []kmsg.FetchResponseTopicPartition{{ErrorCode: code}}}}
		return resp, nil, true
	}
	b.ControlKey(kmsg.Fetch.Int16(), refuse)
	expect(t, runWatch(t, b), Warn, "their history is sampled")
	expect(t, run(t, "upstream="+b.ListenAddrs()[0], "listen=127.0.0.1:0"), Warn, "kcoord polls the groups that the broker owns")
}
