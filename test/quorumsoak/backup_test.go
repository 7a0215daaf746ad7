//go:build kafka

package quorumsoak

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"

	"github.com/kcoord/kcoord/test/rig"
)

var clusterLine = regexp.MustCompile(`(?m)^cluster\.id=(.*)$`)

// restoreBackup saves a backup, destroys the quorum, and grows a new one from the backup. The writers and workers pause
// before the backup, so it must contain everything that was acknowledged. A restore removes all members, so new
// ones join afterwards.
func (s *soak) restoreBackup() {
	s.workers.awaitTransactions()
	s.offsets.pause()
	s.workers.pause()
	old, file := s.voters.Nodes, filepath.Join(s.t.TempDir(), "backup")
	rig.Retry(s.t, "the backup", func() error {
		_, err := s.voters.Others(s.awaitHealthy())[0].Admin("backup", "save", file)
		return err
	})
	s.stopMembers()
	s.kill(old...)
	for _, n := range old {
		n.LoseDisk()
	}

	first := old[0]
	s.logf("restore the backup on %s (%d transactions so far)", first, s.workers.transactions())
	rig.MustRun(s.t, "backup", "restore", file, "--data", first.Data(), "--set", fmt.Sprint("quorum.node.id=", first.ID))
	meta, err := os.ReadFile(filepath.Join(first.Data(), "meta.properties"))
	rig.Check(s.t, err)
	s.voters.Nodes = []*rig.Node{first}
	first.Start()
	for _, n := range old[1:] {
		n.ClusterID = string(clusterLine.FindSubmatch(meta)[1])
		s.voters.Add(n)
	}

	s.startMembers()
	s.offsets.readAll() // before new commits can hide a loss
	s.offsets.resume()
	s.workers.resume()
	s.offsets.awaitCommits()
}
