//go:build kafka && full

package fulldisk

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// restartWithoutSpace kills nodes, and gives their reserves to another program.
func (s *smallDisks) restartWithoutSpace(nodes ...*rig.Node) (free func()) {
	var frees []func()
	for _, n := range nodes {
		n.Kill()
		rig.Check(s.t, os.Remove(filepath.Join(n.Data(), "reserve")))
		frees = append(frees, n.FillDisk(0))
	}
	for _, n := range nodes {
		n.Start()
		n.AwaitLog("the reserve is used up")
		s.expectForwarding(n)
	}
	return func() {
		for _, free := range frees {
			free()
		}
	}
}

func TestStartWithoutReserve(t *testing.T) {
	s := start(t, rig.Gateway)
	rig.Retry(t, "a group of the broker", func() error { return s.Broker().Direct.Commit(s.name("broker"), s.topic, 1) })
	member, output, producer := s.Kcoord.Join(s.topic), s.Broker().NewTopic(), s.Kcoord.NewProducer(s.name("id"), 2)
	producer.Write(output, "before")
	n := s.Kcoord.Leader()
	free := s.restartWithoutSpace(n)
	for range 2 {
		out, _ := n.Admin("groups", "delete", "--yes", s.name("first"))
		rig.Expect(t, out, "reserve is used up")
		s.expectRefusal()
		s.heartbeat(member)
		s.Kcoord.Commit(s.name("broker"), s.topic, 2)
		out, _ = n.Admin("backup", "save", filepath.Join(t.TempDir(), "backup"))
		rig.Expect(t, out, "reserve is used up")
		n.Stop()
		n.Start()
	}
	free()
	s.Kcoord.Commit(s.name("first"), s.topic, 2)
	producer.Commit()
	s.expectRecords(output, "before")
	s.Kcoord.Kill()
	s.Kcoord.Start()
	s.expectOffset(s.name("first"), 2)
}

func TestQuorumStartsWithoutReserve(t *testing.T) {
	s := start(t, rig.Gateways)
	free := s.restartWithoutSpace(s.Kcoord.Leader())
	s.Kcoord.Commit(s.name("first"), s.topic, 2)
	free()
	s.Kcoord.AwaitReplication()

	free = s.restartWithoutSpace(s.Kcoord.Nodes...)
	s.Node().Stop()
	s.Node().Start()
	free()
	s.expectOffset(s.name("first"), 2)
	s.Kcoord.Commit(s.name("first"), s.topic, 3)
	s.Kcoord.AwaitReplication()
}
