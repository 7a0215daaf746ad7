//go:build linux

package main

import (
	"strings"
	"sync"
	"time"

	"github.com/kcoord/kcoord/metadataversion"
)

// faultsPerVersion is the number of faults from one change of the metadata version to the next.
const faultsPerVersion = 3

// olderVersions have transaction version 1, and no topic ids in their offsets.
var olderVersions = []string{"3.9", "3.3"}

// changeVersion forces a downgrade, or upgrades again, while a fault runs. The fault may interrupt the command, so
// changeVersion repeats it afterwards.
func (s *soakRun) changeVersion(through *node, fault func()) {
	args := []string{"upgrade", "--yes", "--to", metadataversion.Latest.String()}
	if s.isDowngraded = !s.isDowngraded; s.isDowngraded {
		args = []string{"downgrade", "--force", "--to", olderVersions[s.random.IntN(len(olderVersions))]}
	}
	name := "kcoord " + strings.Join(args, " ")
	logf("  meanwhile: %s", name)
	var first sync.WaitGroup
	first.Go(func() { _ = s.administer(through, args...) })
	sleep(s.ctx, time.Duration(s.random.IntN(300))*time.Millisecond) // lets the fault hit any step of the change
	fault()
	first.Wait()
	s.await(name, func() error { return s.administer(through, args...) })
}
