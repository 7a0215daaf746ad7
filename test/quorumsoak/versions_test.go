//go:build kafka

package quorumsoak

import (
	"strings"
	"time"

	"github.com/kcoord/kcoord/metadataversion"
	"github.com/kcoord/kcoord/test/rig"
)

// faultsPerVersion is the number of faults from one change of the metadata version to the next.
const faultsPerVersion = 3

// olderVersions have transaction version 1, and no topic ids in their offsets.
var olderVersions = []string{"3.9", "3.3"}

// changeVersion forces a downgrade, or upgrades again, while a fault runs. The fault may interrupt the command, so
// changeVersion repeats it afterwards.
func (s *soak) changeVersion(through *rig.Node, fault func()) {
	args := []string{"upgrade", "--yes", "--to", metadataversion.Latest.String()}
	if s.isDowngraded = !s.isDowngraded; s.isDowngraded {
		args = []string{"downgrade", "--force", "--to", olderVersions[s.random.IntN(len(olderVersions))]}
	}
	name := "kcoord " + strings.Join(args, " ")
	s.logf("  meanwhile: %s", name)
	change := func() error {
		_, err := through.Admin(args...)
		return err
	}
	first := make(chan error, 1)
	s.running.Go(func() { first <- change() })
	s.sleepBetween(0, 300*time.Millisecond) // lets the fault hit any step of the change
	fault()
	<-first
	rig.Retry(s.t, name, change)
}
