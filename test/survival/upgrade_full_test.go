//go:build kafka && full

package survival

import (
	"slices"
	"testing"
	"time"

	"github.com/kcoord/kcoord/test/helpers/rig"
	"github.com/kcoord/kcoord/test/helpers/testseed"
)

// abruptRelease is 0.5.0. Its nodes stop too quickly for some clients, so its upgrade has more steps.
const abruptRelease = "69387ceb"

// failWithAbruptRelease can hang when a node of 0.5.0 stops, because that release helps librdkafka only under its own name.
// No later release can prevent that. Their output must still be exact, and they must survive once all nodes are upgraded.
var failWithAbruptRelease = []string{"renamed-librdkafka.classic", "renamed-librdkafka.copy"}

// TestUpgrade follows docs/operate/upgrade.md: one node at a time, and the leader last. It asserts no times, so it needs no control.
func TestUpgrade(t *testing.T) {
	for _, commit := range []string{rig.LatestRelease, abruptRelease} {
		t.Run(commit, func(t *testing.T) {
			release, seed := rig.BuildRelease(t, commit), testseed.Of(t)
			for _, name := range []string{"gateways", "sidecars", "coordinator-brokers"} {
				t.Run(name, func(t *testing.T) {
					startWorkload(t, layouts[name].withRelease(release), seed, *appPattern).upgradeFrom(commit)
				})
			}
		})
	}
}

func (s *workload) upgradeFrom(commit string) {
	var excused []string
	if commit == abruptRelease {
		excused = failWithAbruptRelease
	}
	leader := s.victimNode()
	for _, n := range append(s.Kcoord.Others(leader), leader) {
		if n == leader && commit == abruptRelease {
			s.checkSurvival("the transfer", s.observe(s.leaveOldLeader))
		}
		s.checkSurvival("the upgrade of "+n.String(), s.observe(func() { s.upgrade(n) }), excused...)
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

// leaveOldLeader gives the clients time to find an upgraded leader. A stopping node of 0.5.0 waits a second at most.
func (s *workload) leaveOldLeader() {
	s.lead((s.victim + 1) % len(s.Kcoord.Nodes))
	time.Sleep(5 * time.Second) // as the page says
}

// upgrade restarts a node with the current build.
func (s *workload) upgrade(n *rig.Node) {
	s.logf("stop %s; %s leads", n, s.Kcoord.Leader())
	n.Stop()
	n.Executable = ""
	s.repair()
}

// checkSurvival logs the results of a step, and fails the test for each application that has ended without an excuse.
func (s *workload) checkSurvival(step string, results map[string]result, excused ...string) {
	s.t.Logf("the longest pauses:\n%s", table{step: results})
	for name, r := range results {
		if r.fate != survived && name != failsWithKafka && !slices.Contains(excused, name) {
			s.t.Errorf("%s: %s has %s:\n%s", step, name, r, r.log)
		}
	}
}
