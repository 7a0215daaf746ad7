package cli

import (
	"cmp"
	"fmt"
	"os"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kcoord/kcoord/api/admin"
	"github.com/kcoord/kcoord/internal/text/table"
)

// OwnerFlag filters a listing by owner.
type OwnerFlag struct {
	Owner string `enum:"all,kcoord,broker" default:"all" help:"List only the entries with this owner: kcoord or broker."`
}

// WantsKcoord reports whether kcoord's names are to be listed.
func (f OwnerFlag) WantsKcoord() bool { return f.Owner != admin.OwnerBroker }

// WantsBroker reports whether the broker's names are to be listed.
func (f OwnerFlag) WantsBroker() bool { return f.Owner != admin.OwnerKcoord }

// WarnOfBroker explains why a listing may lack names of the broker. If only these were wanted, that is an error.
func (f OwnerFlag) WarnOfBroker(nouns, reason string) error {
	if reason == "" {
		return nil
	}
	err := fmt.Errorf("the list of the broker's %s may be incomplete: %s", nouns, reason)
	if f.WantsKcoord() {
		_, err = fmt.Fprintf(os.Stderr, "Warning: %s\n", table.Plain(err.Error()))
	}
	return err
}

// IsHidden reports whether a list lacks only the transactional ids that kcoord's account may not describe.
func IsHidden(reason string) bool {
	return strings.Contains(reason, kerr.TransactionalIDAuthorizationFailed.Message)
}

// FormatOwner formats an owner and the target of a running move. Releases that report no owner own everything.
func FormatOwner(owner, movingTo string) string {
	if movingTo != "" {
		return "moving to " + movingTo
	}
	return cmp.Or(owner, admin.OwnerKcoord)
}
