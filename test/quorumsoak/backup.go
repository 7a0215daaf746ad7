//go:build linux

package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
)

var clusterLine = regexp.MustCompile(`(?m)^cluster\.id=(.*)$`)

// restoreBackup saves a backup, destroys the quorum, and grows a new one from the backup. The writers and workers pause
// before the backup, so it must contain everything that was acknowledged. The members do not pause.
func (s *soakRun) restoreBackup() {
	s.workers.awaitTransactions()
	s.offsets.pause()
	s.workers.pause()
	old, file := s.voters, filepath.Join(s.dir, "backup")
	s.await("the backup", func() error { return s.administer(s.others(s.awaitHealthy())[0], "backup", "save", file) })
	s.kill(old...)
	if s.err() != nil {
		return
	}
	for _, n := range old {
		s.check(os.RemoveAll(n.data))
	}

	first := old[0]
	logf("restore the backup on %s (%d transactions so far)", first, s.workers.transactions.Load())
	s.run(s.kcoord, "backup", "restore", file, "--data", first.data, "--set", fmt.Sprint("quorum.node.id=", first.id))
	meta, err := os.ReadFile(filepath.Join(first.data, "meta.properties"))
	if !s.check(err) {
		return
	}
	s.id, s.voters = string(clusterLine.FindSubmatch(meta)[1]), []*node{first}
	s.start(first)
	for _, n := range old[1:] {
		s.join(n)
	}

	s.offsets.readAll() // before new commits can hide a loss
	s.offsets.resume()
	s.workers.resume()
	s.offsets.awaitCommits()
}
