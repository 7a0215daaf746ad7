//go:build linux

package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// serve takes the flags that ../shared/exactlyonce gives to `kcoord serve`. It runs a quorum instead, and kills the
// leader every few seconds. If the harness kills this process, all nodes die with it.
//
// Node 1 gets the harness's addresses. As gateways, the other nodes have addresses of their own, so the harness's
// proxies see only their connections to the brokers. As sidecars, all nodes are behind the proxies.
func serve(ctx context.Context, p plan, args []string) error {
	flags := map[string]string{}
	for pair := range slices.Chunk(args, 2) {
		flags[pair[0]] = pair[len(pair)-1]
	}
	p.dir, p.broker = flags["--data"], flags["--upstream"]
	c := newCluster(ctx, p, loopbackSubnet(p.dir), voterCount)
	defer c.close()
	if flags["--advertise"] != "" {
		c.check(c.placeSidecars(flags["--listen"]))
		c.nodes[0].flags = append(c.nodes[0].flags, "--admin", flags["--admin"])
	} else {
		data := slices.Index(args, "--data")
		c.nodes[0].flags = slices.Delete(args, data, data+2)
	}
	c.startQuorum()
	for sleep(c.ctx, 3*time.Second+rand.N(5*time.Second)) {
		if c.faultsAreOver() {
			continue
		}
		leader := c.awaitHealthy()
		c.kill(leader)
		logf("killed the leader, %s", leader)
		sleep(c.ctx, rand.N(2*time.Second))
		c.start(leader)
	}
	return c.err()
}

// faultsAreOver reports whether the harness has begun its last phase. The workers must then catch up within a time limit
// that assumes no further faults.
func (c *cluster) faultsAreOver() bool {
	log, err := os.ReadFile(filepath.Join(filepath.Dir(c.dir), "run.log"))
	return c.check(err) && strings.Contains(string(log), "faults are over")
}

// placeSidecars puts a node next to each broker. The harness names only one sidecar's address, but it reserves three
// consecutive ports for each broker: the advertised one, the broker's, and the sidecar's.
func (c *cluster) placeSidecars(first string) error {
	brokers := strings.Split(c.broker, ",")
	if len(brokers) != voterCount {
		return fmt.Errorf("%d brokers: use -brokers %d", len(brokers), voterCount)
	}
	for i, n := range c.nodes {
		broker, err := netip.ParseAddrPort(brokers[i])
		if err != nil {
			return err
		}
		listen, advertise := netip.AddrPortFrom(broker.Addr(), broker.Port()+1), netip.AddrPortFrom(broker.Addr(), broker.Port()-1)
		if i == 0 && listen.String() != first {
			return fmt.Errorf("the harness's ports %s and %s are not consecutive", broker, first)
		}
		n.flags = []string{
			"--upstream", brokers[i], "--listen", listen.String(), "--advertise", advertise.String(),
			"--set", "group.initial.rebalance.delay.ms=0",
		}
	}
	return nil
}
