//go:build linux

package main

import (
	"context"
	"math/rand/v2"
	"time"
)

// soakRun is a quorum under load.
type soakRun struct {
	*cluster
	random  *rand.Rand
	pools   []*pool // one for each of cluster.nodes
	offsets *offsetLoad
	workers *workers

	isDowngraded bool
}

func soak(ctx context.Context, p plan) error {
	names, err := chooseFaults(p.faults)
	if err != nil {
		return err
	}
	logf("seed %d", p.seed)
	c := newCluster(ctx, p, soakSubnet, 2*voterCount)
	defer c.close()
	c.createNetwork()
	c.createCertificate()
	for _, n := range c.nodes {
		c.createDisk(n)
		n.flags = append(n.flags, "--set", "gateway.advertise=*="+sharedHost+":"+gatewayPort)
	}
	s := &soakRun{cluster: c, random: rand.New(rand.NewPCG(p.seed, 0)), pools: newPools(c.nodes)}
	if s.workers, err = newWorkers(c); err != nil {
		return err
	}
	c.startQuorum()
	s.startMembers()
	s.offsets = startOffsetLoad(c, s.pools)
	s.workers.start()
	if p.replace {
		s.replaceNodes()
	}
	count := s.injectFaults(names)
	s.restoreBackup()
	s.offsets.finish()
	s.workers.finish()
	if c.err() == nil {
		logf("quorumsoak: ok after %d faults", count)
	}
	return c.err()
}

// replaceNodes replaces each voter with a node at a new address. It runs before the faults, because their delayed
// client errors would be blamed on the replacement.
func (s *soakRun) replaceNodes() {
	s.workers.mustSucceed.Store(true)
	defer s.workers.mustSucceed.Store(false)
	for i := 0; i < voterCount && s.err() == nil; i++ {
		old, next := s.nodes[i], s.nodes[voterCount+i]
		logf("replace %s with %s; %s leads", old, next, s.awaitHealthy())
		s.join(next)
		s.remove(old)
		// Clients need time to find the next leader. franz-go reports an error if it picks the dead one twice in a row.
		s.workers.awaitTransactions()
		s.workers.awaitTransactions()
		s.stop(old)
		s.offsets.awaitCommits()
		s.workers.awaitTransactions()
	}
}

// injectFaults runs rounds of all faults in random order, and always completes the first round. The first round hits
// the leader. Later, a third of the faults hit a follower.
func (s *soakRun) injectFaults(names []string) (count int) {
	for began := time.Now(); count < len(names) || time.Since(began) < s.duration; count++ {
		if count%len(names) == 0 {
			s.random.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
		}
		sleep(s.ctx, time.Second) // franz-go backs off, and needs this time to start new transactions
		name, target, role := names[count%len(names)], s.awaitHealthy(), "leader"
		if s.err() != nil {
			break
		}
		if count >= len(names) && s.random.IntN(3) == 0 {
			target, role = s.others(target)[s.random.IntN(voterCount-1)], "follower"
		}
		logf("%s: %s, the %s (%d transactions so far)", name, target, role, s.workers.transactions.Load())
		if count%faultsPerVersion == 0 {
			s.changeVersion(s.others(target)[0], func() { faults[name](s, target) })
		} else {
			faults[name](s, target)
		}
		s.offsets.awaitCommits()
	}
	s.awaitHealthy()
	return count
}
