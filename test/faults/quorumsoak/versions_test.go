//go:build kafka

package quorumsoak

import (
	"strings"
	"time"

	"github.com/kcoord/kcoord/metadataversion"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

// faultsPerVersion is the number of faults from one change of the metadata version to the next.
const faultsPerVersion = 3

// olderVersions have transaction version 1, and no topic ids in their offsets.
var olderVersions = []string{"3.9", "3.3"}

// changeVersion forces a downgrade, or upgrades again, while a fault runs. The fault may interrupt the command, so
// changeVersion repeats it afterwards.
func (s *soak) changeVersion(through *rig.Node, fault func()) {
	args := s.nextVersion()
	s.interrupt(through, args, fault)
	rig.Retry(s.t, "kcoord "+strings.Join(args, " "), func() error {
		_, err := through.Admin(args...)
		return err
	})
}

// nextVersion returns the command for the next change: downgrades and upgrades take turns.
func (s *soak) nextVersion() (args []string) {
	s.isDowngraded = !s.isDowngraded
	if s.isDowngraded {
		return []string{"downgrade", "--force", "--to", olderVersions[s.random.IntN(len(olderVersions))]}
	}
	return []string{"upgrade", "--yes", "--to", metadataversion.Latest.String()}
}

// interrupt runs a command once, and lets a fault hit it. It returns the command's output and error.
func (s *soak) interrupt(through *rig.Node, args []string, fault func()) (out string, err error) {
	s.logf("  meanwhile: kcoord %s", strings.Join(args, " "))
	ended := make(chan struct{})
	s.running.Go(func() {
		defer close(ended)
		out, err = through.Admin(args...)
	})
	s.sleepBetween(0, 300*time.Millisecond) // lets the fault hit any step of the command
	fault()
	<-ended
	return out, err
}
