package cli

import (
	"cmp"
	"fmt"
	"os"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"google.golang.org/protobuf/proto"

	"github.com/kcoord/kcoord/api/admin"
	"github.com/kcoord/kcoord/internal/text/table"
)

// OwnerFlag filters a listing by owner.
type OwnerFlag struct {
	Owner string `enum:"all,kcoord,broker" default:"all" help:"List only the entries with this owner: kcoord or broker."`
}

// WantsKcoord reports whether the list is to include kcoord's groups or transactional ids.
func (f OwnerFlag) WantsKcoord() bool { return f.Owner != admin.OwnerBroker }

// WantsBroker reports whether the list is to include the broker's groups or transactional ids.
func (f OwnerFlag) WantsBroker() bool { return f.Owner != admin.OwnerKcoord }

// WarnOfBroker warns that the list of the broker's groups or transactional ids may be incomplete. If the user asked only for the
// broker's, it returns an error instead.
func (f OwnerFlag) WarnOfBroker(nouns, reason string) error {
	if reason == "" {
		return nil
	}
	err := fmt.Errorf("the list of the broker's %s may be incomplete: %s", nouns, reason)
	if f.WantsKcoord() {
		_, err = fmt.Fprintf(os.Stderr, "Warning: %s\n", Advice(table.Plain(err.Error())))
	}
	return err
}

// FailEmptyList returns the error for a list that is empty, but may lack some of the broker's groups or transactional ids. Such a
// list does not show that there are none. Programs still get the response.
func (a *AdminFlags) FailEmptyList(resp proto.Message, nouns, reason string) (err error) {
	if a.IsData() {
		err = a.PrintData(resp)
	}
	return cmp.Or(err, fmt.Errorf("the broker's %s are unknown: %s", nouns, reason))
}

// IsHidden reports whether a list is incomplete only because kcoord's account may not describe some transactional ids.
func IsHidden(reason string) bool {
	return strings.Contains(reason, kerr.TransactionalIDAuthorizationFailed.Message)
}

// FormatOwner formats the owner of a group or transactional id. During a move, it shows the future owner. It formats an empty
// owner as kcoord: a kcoord release that reports no owners coordinates everything itself.
func FormatOwner(owner, movingTo string) string {
	if movingTo != "" {
		return "moving to " + movingTo
	}
	return cmp.Or(owner, admin.OwnerKcoord)
}
