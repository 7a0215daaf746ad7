package history

import (
	"strings"
	"testing"
	"time"

	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/cluster/clustertest"
)

func TestLossAtTheBrokersBlamesNoClient(t *testing.T) {
	for want, lose := range map[string]func(*clustertest.Broker){
		"group-deleted (__consumer_offsets was deleted)\n": func(b *clustertest.Broker) {
			b.Logs, b.LogVersion = make([]clustertest.Log, 1), 1
			clear(b.Offsets)
		},
		"reset (__consumer_offsets has no record of this change)\n": func(b *clustertest.Broker) {
			b.Offsets["a"] = clustertest.OffsetsOf(cluster.Offset{Topic: "t", Offset: 30, LeaderEpoch: -1})
		},
	} {
		w := newWorld(true)
		w.run(t, 0, func() { w.consume(60, "a") })
		lose(w.broker)
		w.run(t, time.Minute, func() {
			advance(time.Minute)
			req := eventsRequest()
			req.Group = "a"
			var got string
			for _, e := range must(w.api.ListGroupEvents(w.t.Context(), req)).GetEvents() {
				got += FormatEvent(e)
			}
			if !strings.Contains(got, want) {
				w.t.Errorf("got %q, want %q", got, want)
			}
		})
	}
}
