//go:build kafka && full

package survival

import (
	"fmt"
	"strings"
	"time"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

const (
	// silence exceeds a broker's session, and the 10 s after which kcoord gives up a silent peer. It ends before TCP's
	// retransmission at 13 s, because the next one comes at about 30 s.
	// A transactional producer of kafka-python ends for good if a request takes that long, also with Kafka alone.
	silence = 11500 * time.Millisecond
	// cutOffLimit is how long clients may wait for a node that is cut off from its quorum.
	cutOffLimit = 45 * time.Second
)

// vanish drops all packets of the leader's host. Afterwards, its open connections deliver their requests late.
func (s *workload) vanish() {
	heal := s.network.Unplug(s.hosts[s.victimBroker()])
	time.Sleep(silence)
	heal()
	s.awaitApps(outageLimit)
	s.repair()
}

// cutOff drops the packets between the leader and the rest of its quorum. Clients still reach it.
func (s *workload) cutOff() {
	if s.Kcoord == nil {
		s.cutOffBroker()
		return
	}
	var selectors []string
	for _, n := range s.nodes() {
		port := portOf(string(n.QuorumPort()))
		selectors = append(selectors, "ipproto tcp sport "+port, "ipproto tcp dport "+port)
	}
	heal := s.dropAroundVictim(selectors...)
	if s.hasSidecars {
		rig.Await(s.t, "the sidecar to make room", func() bool { return strings.Contains(fmt.Sprint(s.victimNode().Probe("/livez")), "cut off") })
		s.logf("  stop %s", s.victimBroker())
		s.victimBroker().Stop()
	}
	s.awaitApps(cutOffLimit)
	s.awaitApps(cutOffLimit)
	heal()
	s.repair()
}

// cutOffBroker separates the coordinator from the other brokers and the controller. It does not wait for the applications:
// such a broker can hold its clients as long as the fault lasts, and that would raise kcoord's limit.
func (s *workload) cutOffBroker() {
	heal := s.dropAroundVictim("ipproto tcp")
	time.Sleep(silence)
	heal()
	s.repair()
}

// dropAroundVictim drops the packets between the victim's host and the other hosts, if they match one of the selectors.
func (s *workload) dropAroundVictim(selectors ...string) (heal func()) {
	var heals []func()
	victim := s.hosts[s.victimBroker()]
	for _, other := range s.hosts {
		if other == victim {
			continue
		}
		for _, selector := range selectors {
			heals = append(heals, s.network.Drop(victim, other, selector), s.network.Drop(other, victim, selector))
		}
	}
	return func() {
		for _, heal := range heals {
			heal()
		}
	}
}
