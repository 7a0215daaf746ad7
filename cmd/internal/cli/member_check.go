package cli

import (
	"github.com/kcoord/kcoord/api/admin"
	"github.com/kcoord/kcoord/api/admin/adminpb"
)

// FormatCheck says in a few words what happens to a group's next transactional offset commit if that commit has no member id.
func FormatCheck(c *adminpb.MemberCheck) string {
	isAtBroker, isRefused := c.GetOutcome() == admin.OwnerBroker, c.GetOutcome() == "refused"
	switch {
	case isAtBroker && c.GetExempt():
		return "broker, exempt"
	case isAtBroker:
		return "broker, refused if taken"
	case isRefused && c.GetExempt():
		return "exempt, needs a cure"
	case isRefused && c.GetRefusals() == 0:
		return "would be refused"
	}
	return c.GetOutcome()
}
