//go:build kafka

package quorumsoak

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"time"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

var clusterLine = regexp.MustCompile(`(?m)^cluster\.id=(.*)$`)

// restoreBackup saves a backup, destroys the quorum, and grows a new one from the backup. The writers and workers pause
// before the backup, so it must contain everything that was acknowledged. A restore removes all members, so new
// ones join afterwards.
func (s *soak) restoreBackup() {
	s.workers.awaitTransactions()
	s.offsets.pause()
	s.workers.pause()
	// A copy in flight can look like a later reset. The members keep committing, so the mirror's age need not reach 0.
	paused := time.Now()
	rig.Retry(s.t, "the mirror", func() error { return s.checkMirrorAge(time.Since(paused)) })
	file := s.saveBackup()
	s.stopMembers()
	s.destroy()
	s.logf("restore the backup (%d transactions so far)", s.workers.transactions())
	s.restore(file)

	s.startMembers()
	s.offsets.readAll() // before new commits can hide a loss
	s.offsets.resume()
	s.workers.resume()
	s.offsets.awaitCommits()
}

// saveBackup asks a follower for a backup, and returns its file.
func (s *soak) saveBackup() string {
	file := filepath.Join(s.t.TempDir(), "backup")
	rig.Retry(s.t, "the backup", func() error {
		_, err := s.voters.Others(s.awaitHealthy())[0].Admin("backup", "save", file)
		return err
	})
	return file
}

// destroy kills all voters, and deletes their data.
func (s *soak) destroy() {
	s.kill(s.voters.Nodes...)
	for _, n := range s.voters.Nodes {
		n.LoseDisk()
	}
}

// restore grows a new quorum from a backup, at the addresses of the destroyed one.
func (s *soak) restore(file string) {
	first, others := s.voters.Nodes[0], s.voters.Nodes[1:]
	rig.MustRun(s.t, "backup", "restore", file, "--data", first.Data(), "--set", fmt.Sprint("quorum.node.id=", first.ID))
	meta, err := os.ReadFile(filepath.Join(first.Data(), "meta.properties"))
	rig.Check(s.t, err)
	first.ClusterID = string(clusterLine.FindSubmatch(meta)[1])
	s.voters.Nodes = []*rig.Node{first}
	first.Start()
	for _, n := range others {
		n.ClusterID = first.ClusterID
		s.voters.Add(n)
	}
}
