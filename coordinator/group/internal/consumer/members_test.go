package consumer

import (
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestLongSubscriptions(t *testing.T) {
	subscribe := func(names []string) info {
		return Heartbeat{ConsumerGroupHeartbeatRequest: &kmsg.ConsumerGroupHeartbeatRequest{SubscribedTopicNames: names}}.applyTo(info{}, 1<<20)
	}
	names := make([]string, 20_000)
	for i := range names {
		names[i] = fmt.Sprintf("%0200d", i)
	}
	in := subscribe(names)
	failure := newGroup(&Step{MaxBatchBytes: 1 << 20}, "g").checkInfo(newMember("a"), "a", &in)
	if n := len(in.SubscribedTopicNames); n == len(names) || failure == nil || failure.Code != unknownServerError {
		t.Errorf("%d distinct names were read, with the result %+v", n, failure)
	}
	if got := subscribe(slices.Repeat([]string{names[1], names[0]}, 10_000)).SubscribedTopicNames; !slices.Equal(got, names[:2]) {
		t.Errorf("two repeated names became %d names", len(got))
	}
}
