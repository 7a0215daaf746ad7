//go:build kafka

package quorumsoak

import (
	"os"
	"time"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// fault starts on a healthy quorum, and undoes its damage before it returns.
type fault func(s *soak, target *rig.Node)

// processFaults lists the faults that need no privileges, by name.
var processFaults = map[string]fault{
	"kill":        (*soak).crash,
	"shutdown":    (*soak).shutDown,
	"pause":       (*soak).pause,
	"wiped-disk":  (*soak).wipeDisk,
	rollbackFault: (*soak).rollBack,
}

// rollbackFault loses data on purpose, so it runs only on request.
const rollbackFault = "rollback"

// fetchTimeout is the rig's quorum.fetch.timeout.ms.
const fetchTimeout = 2 * time.Second

// hold lets a fault last for a random time. The other nodes must serve clients meanwhile.
func (s *soak) hold() {
	began := time.Now()
	s.awaitService()
	s.logf("  service continues after %s", time.Since(began).Round(time.Millisecond))
	s.sleepBetween(300*time.Millisecond, 1800*time.Millisecond)
	s.awaitService()
}

// kill sends SIGKILL to all nodes before it waits for any of them.
func (s *soak) kill(nodes ...*rig.Node) {
	rig.ExpectRunning(s.t, nodes...)
	for _, n := range nodes {
		rig.Check(s.t, n.Signal(os.Kill))
	}
	for _, n := range nodes {
		n.Kill()
	}
}

func start(nodes ...*rig.Node) {
	for _, n := range nodes {
		n.Start()
	}
}

func (s *soak) crash(n *rig.Node) {
	s.kill(n)
	s.hold()
	n.Start()
}

func (s *soak) shutDown(n *rig.Node) {
	n.Stop()
	s.hold()
	n.Start()
}

// pause stops a node, and then the leader. The first pause ends at about the time of the election, unless a
// recent fault makes the followers wait longer.
func (s *soak) pause(n *rig.Node) {
	resume := rig.Pause(s.t, n)
	s.sleepBetween(fetchTimeout-100*time.Millisecond, fetchTimeout+400*time.Millisecond)
	resume()
	s.awaitService()
	resume = rig.Pause(s.t, s.awaitHealthy())
	s.hold()
	resume()
}

func (s *soak) wipeDisk(n *rig.Node) {
	s.kill(n)
	n.LoseDisk()
	s.hold()
	s.voters.Remove(n)
	s.voters.Add(n)
}

func (s *soak) rollBack(*rig.Node) {
	nodes := s.voters.Nodes
	s.kill(nodes...)
	for _, n := range nodes {
		rig.Check(s.t, os.CopyFS(n.Data()+".old", os.DirFS(n.Data())))
	}
	start(nodes...)
	s.hold()
	s.kill(nodes...)
	for _, n := range nodes {
		n.LoseDisk()
		rig.Check(s.t, os.Rename(n.Data()+".old", n.Data()))
	}
	start(nodes...)
}
