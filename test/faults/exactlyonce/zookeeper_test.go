//go:build kafka && full

package exactlyonce

import (
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/freeport"
	"github.com/kcoord/kcoord/test/helpers/lateproxy"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

// With ZooKeeper, a restarted broker lists no topics until it has answered the controller's LeaderAndIsr. A proxy holds that
// request back, as if there were many partitions. During the second restart, kcoord is killed too.
func TestZooKeeperRestart(t *testing.T) {
	const withoutTopics = 15 * time.Second
	b := rig.NewZooKeeperBroker(t, "3.9.1", brokerSettings(1))
	b.Client.Advertised = freeport.Address()
	control := b.Listen("CONTROL", "PLAINTEXT")
	fromController := lateproxy.Start(t, control.Address)
	control.Advertised, b.Settings["control.plane.listener.name"] = fromController.Addr(), control.Name
	b.Start()
	r := &run{proxied: startProxied(t, rig.Brokers{b}, sidecars), random: rand.New(rand.NewPCG(*seed, 0))}
	sidecar := r.Kcoord.Nodes[0]

	restartBroker := func(meanwhile func()) {
		markers := r.backs[0].Stall(kmsg.WriteTxnMarkers.Int16())
		markers.Held() // so a decided transaction waits for its markers
		b.Stop()
		markers.Discard()
		topics := fromController.Stall(kmsg.LeaderAndISR.Int16())
		b.Start()
		topics.Held()
		resp, err := rig.Ask[*kmsg.MetadataResponse](b.Direct, &kmsg.MetadataRequest{Version: 4})
		if err != nil || len(resp.Topics) > 0 {
			t.Fatalf("the restarted broker lists %d topics, want none: %v", len(resp.Topics), err)
		}
		meanwhile()
		time.Sleep(withoutTopics)
		topics.Release()
		for _, w := range r.workers {
			before := w.commits()
			rig.Await(t, "another transaction of "+w.String(), func() bool { return w.commits() > before })
		}
	}
	r.copyDuring([]string{"java3", "franz"}, "", func() {
		restartBroker(func() {})
		restartBroker(sidecar.CrashAndRestart)
	})
	history, err := sidecar.Admin("offsets", "history", workerGroup)
	if err != nil || strings.Contains(history, "deleted") {
		t.Errorf("want a history without deletions: %v\n%s", err, history)
	}
}
