// Package setup does the work of kcoord init: it sets up a sidecar that takes the ports of this machine's broker.
//
// It reads the broker's listeners (broker.go), and derives kcoord's settings (settings.go) and the broker's new lines
// (lines.go). Prepare compares these with the machine, and changes nothing. Plan.Apply then makes the changes. The broker moves behind
// kcoord at its next start (move.go).
//
// These rules hold:
//
//   - No step stops or restarts the broker, or edits its server.properties.
//   - A plan has only the steps that are missing. So an interrupted run continues, and a second run has no steps.
//   - A file is replaced only if it has the checksum that init has recorded, or if it is the package's (files.go).
//     An edited kcoord.yaml only gets the listeners that it lacks (edited.go).
//   - A machine that finds a running quorum joins it, and takes the settings that must be equal from there (join.go).
//   - Passwords are written only to kcoord.yaml.
package setup

import (
	"fmt"

	"github.com/kcoord/kcoord/cmd/internal/usererror"
)

// These are the pages of the manual that error messages link to.
const (
	manual          = "https://github.com/kcoord/kcoord/blob/main/docs/"
	productionPage  = manual + "start/production.md#before-you-begin"
	ownPortPage     = manual + "coordinator/sidecar.md#take-the-brokers-port"
	quorumPage      = manual + "operate/quorum.md#start-a-quorum"
	brokersPage     = manual + "operate/brokers.md"
	growPage        = manual + "operate/quorum.md#grow-from-one-kcoord-to-three"
	securityPage    = manual + "operate/security.md"
	mutualTLSPage   = securityPage + "#set-up-mutual-tls"
	passwordPage    = securityPage + "#change-the-accounts-password"
	kerberosPage    = securityPage + "#log-in-with-iam-or-kerberos"
	certificatePage = securityPage + "#certificates"
)

// refuse returns an error that the operator can fix with the help of a page.
func refuse(page, format string, args ...any) error {
	return usererror.Errorf("%w (%s)", fmt.Errorf(format, args...), page)
}
