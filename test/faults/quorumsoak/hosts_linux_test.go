//go:build kafka && full

package quorumsoak

import (
	"cmp"
	"flag"
	"maps"
	"os"
	"testing"
	"time"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

var replace = flag.Bool("replace", true, "TestAllFaults also replaces every node")

func TestAllFaults(t *testing.T) {
	h := &hosts{hostOf: map[*rig.Node]rig.Host{}, disks: map[*rig.Node]*os.File{}}
	faults := maps.Clone(processFaults)
	maps.Copy(faults, h.diskFaults())
	maps.Copy(faults, h.networkFaults())
	names := chooseFaults(t, faults)
	rig.Isolate(t, func(network *rig.Network) {
		h.network = network
		brokers := rig.NewBrokers(t, 1, nil)
		broker := brokers[0]
		broker.Client.Address = rig.Router + ":9092"
		broker.Client.Advertised = broker.Client.Address
		broker.Start()
		h.soak = newSoak(t, *seed, brokers, 2*voterCount, withSharedAddress)
		h.createHosts()
		rig.SecureQuorum(t, h.nodes)
		h.createDisks()
		h.start()
		if *replace {
			h.replaceNodes()
		}
		h.injectFaults(faults, names, cmp.Or(*duration, 10*time.Minute))
		h.finish()
	})
}

// hosts is a soak in which each node has a network namespace and a file system of its own.
type hosts struct {
	*soak
	network *rig.Network
	hostOf  map[*rig.Node]rig.Host
	disks   map[*rig.Node]*os.File // the root of each file system
}

// replaceNodes replaces each voter with a node at a new address. It runs before the faults, because their delayed
// client errors would be blamed on the replacement.
func (h *hosts) replaceNodes() {
	h.workers.forbid(anyError)
	defer h.workers.forbid(noError)
	for i := range voterCount {
		old, next := h.nodes[i], h.nodes[voterCount+i]
		h.logf("replace %s with %s; %s leads", old, next, h.awaitHealthy())
		h.voters.Add(next)
		h.voters.Remove(old)
		// Clients need time to find the next leader. franz-go reports an error if it picks the dead one twice in a row.
		h.workers.awaitTransactions()
		h.workers.awaitTransactions()
		old.Stop()
		h.offsets.awaitCommits()
		h.workers.awaitTransactions()
	}
}
