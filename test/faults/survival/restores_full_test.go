//go:build kafka && full

package survival

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// TestRestores takes the steps of docs/coordinator/downgrades.md and docs/operate/backup.md. It restarts only the applications that
// these pages name.
func TestRestores(t *testing.T) {
	for _, c := range []struct {
		name   string
		layout rig.Layout
		run    func(*workload)
	}{
		{"downgrade and upgrade", rig.Gateway, func(s *workload) { s.forceDowngrade((*workload).undoByUpgrade) }},
		{"downgrade and checkpoint", rig.Gateway, func(s *workload) { s.forceDowngrade((*workload).undoByCheckpoint) }},
		{"backup", rig.Gateway, (*workload).restoreBackup},
		{"recovery", rig.Gateways, (*workload).recoverQuorum},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := startWorkload(t, withOneBroker(c.layout), 1, *appPattern)
			s.awaitProgress()
			c.run(s)
			s.checkOutputs()
		})
	}
}

func withOneBroker(kcoord rig.Layout) layout {
	return func(s *workload) {
		brokers := rig.NewBrokers(s.t, 1, rig.Merge(brokerSettings(), rig.Settings{"min.insync.replicas": "1"}))
		s.prepare(rig.NewSite(brokers, kcoord(brokers, kcoordSettings())))
		s.victim = 0
		s.Start()
	}
}

// awaitProgress waits until all applications have committed new records.
func (s *workload) awaitProgress() { s.revive(s.fed.Load() + 1) }

// whileIdle runs an action that stops all nodes. It first waits until all records are committed, so that no transaction is in doubt
// afterwards.
func (s *workload) whileIdle(action func()) {
	s.awaitProgress()
	s.stopFeeding()
	s.revive(s.fed.Load())
	for _, a := range s.apps {
		s.Kcoord.AwaitOffsets(a.name, inputTopic, partitions, s.fed.Load())
		if a.name == "kafka-python.classic" {
			a.isEndReported = true // it may exit: see the tolerances
		}
	}
	action()
	s.stopFeeding = s.every(time.Second, s.feed)
}

// kill ends some applications. The next wait for progress starts them again.
func (s *workload) kill(selected func(*app) bool) {
	for _, a := range s.apps {
		if selected(a) {
			a.process.Kill()
			a.parse(time.Now()) // its last lines
			a.isEndReported = true
		}
	}
}

// switchProtocol restarts the applications of the consumer protocol with some protocol.
func (s *workload) switchProtocol(protocol string) {
	hasNewProtocol := func(a *app) bool { return strings.HasSuffix(a.name, ".consumer") }
	s.kill(hasNewProtocol)
	for _, a := range s.apps {
		if hasNewProtocol(a) {
			a.protocol = protocol
		}
	}
	s.awaitProgress()
}

func (s *workload) forceDowngrade(undo func(*workload)) {
	s.Kcoord.Admin("downgrade", "--to", "3.9", "--force")
	s.kill(func(a *app) bool { return a.name == "franz-go.copy" })
	s.switchProtocol("classic")
	undo(s)
	s.awaitProgress()
	s.switchProtocol("consumer")
}

func (s *workload) undoByUpgrade() { s.Kcoord.Admin("upgrade", "--to", "4.4", "--yes") }

func (s *workload) undoByCheckpoint() {
	s.whileIdle(func() {
		s.Node().Stop()
		checkpoints, _ := filepath.Glob(filepath.Join(s.Node().Data(), "downgrades", "*", "checkpoint"))
		if len(checkpoints) != 1 {
			s.t.Fatalf("checkpoints: %v, want one", checkpoints)
		}
		rig.MustRun(s.t, "downgrade", "restore", checkpoints[0], "--yes")
		s.Kcoord.Start()
	})
}

// restoreBackup loses the commits since the backup, so the groups continue from the mirror.
func (s *workload) restoreBackup() {
	backup := filepath.Join(s.t.TempDir(), "backup")
	s.Kcoord.Admin("backup", "save", backup)
	s.whileIdle(func() {
		for _, a := range s.apps {
			rig.WithoutKcoord(s.Broker()).AwaitOffsets(a.name, inputTopic, partitions, s.fed.Load())
		}
		s.Node().LoseDisk()
		s.kill((*app).isCopy)
		rig.MustRun(s.t, "backup", "restore", backup, "--data", s.Node().Data())
		s.Kcoord.Start()
	})
}

func (s *workload) recoverQuorum() {
	s.whileIdle(func() {
		s.Kcoord.AwaitReplication()
		survivor := s.Kcoord.Others(s.Kcoord.Leader())[0]
		lost := slices.Clone(s.Kcoord.Others(survivor))
		for _, n := range lost {
			n.LoseDisk()
		}
		survivor.Stop()
		s.kill((*app).isCopy)
		out, err := rig.Run(s.t, "quorum", "recover", "--data", survivor.Data(), "--yes")
		rig.Check(s.t, err)
		id := regexp.MustCompile(`the new quorum (\S+)\.`).FindStringSubmatch(out)
		if id == nil {
			s.t.Fatalf("the output lacks the new quorum's id:\n%s", out)
		}
		s.Kcoord.Nodes = []*rig.Node{survivor}
		s.Kcoord.Start()
		for _, n := range lost {
			n.ClusterID = id[1]
			s.Kcoord.Add(n)
		}
	})
}
