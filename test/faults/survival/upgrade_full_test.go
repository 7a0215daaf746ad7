//go:build kafka && full

package survival

import (
	"testing"

	"github.com/kcoord/kcoord/test/helpers/rig"
	"github.com/kcoord/kcoord/test/helpers/testseed"
)

// TestUpgrade follows docs/operate/upgrade.md: one node at a time, and the leader last. It asserts no times, so it needs no control.
func TestUpgrade(t *testing.T) {
	release, seed := rig.BuildRelease(t, rig.LatestRelease), testseed.Of(t)
	for _, name := range []string{"gateways", "sidecars", "coordinator-brokers"} {
		t.Run(name, func(t *testing.T) {
			startWorkload(t, layouts[name].withRelease(release), seed, *appPattern).upgradeAll()
		})
	}
}

func (s *workload) upgradeAll() {
	leader := s.victimNode()
	for _, n := range append(s.Kcoord.Others(leader), leader) {
		s.checkSurvival("the upgrade of "+n.String(), s.observe(func() { s.upgrade(n) }))
	}
	s.lead(s.victim)
	s.checkSurvival("a restart of the upgraded leader", s.observe(func() { s.upgrade(leader) }))
	s.checkOutputs()
}

func (start layout) withRelease(executable string) layout {
	return func(s *workload) {
		s.executable = executable
		start(s)
	}
}

// upgrade restarts a node with the current build.
func (s *workload) upgrade(n *rig.Node) {
	s.logf("stop %s; %s leads", n, s.Kcoord.Leader())
	n.Stop()
	n.Executable = ""
	s.repair()
}

// checkSurvival logs the results of a step, and fails the test for each application that has ended.
func (s *workload) checkSurvival(step string, results map[string]result) {
	s.t.Logf("the longest pauses:\n%s", table{step: results})
	for name, r := range results {
		if r.fate != survived && name != failsWithKafka {
			s.t.Errorf("%s: %s has %s:\n%s", step, name, r, r.log)
		}
	}
}
