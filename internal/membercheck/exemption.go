package membercheck

import (
	"fmt"
	"regexp"
	"strings"
)

// Pattern gives a policy to the groups that match it.
type Pattern[Policy any] struct {
	Regexp *regexp.Regexp
	Policy Policy
}

// Exemption returns the step that lets a group commit without a member.
func Exemption(id string) string {
	if id == "" || strings.Contains(id, ",") || strings.TrimSpace(id) != id { // the list cannot contain such a name
		return "set transaction.offset.commit.legacy=warn in each kcoord, and send SIGHUP"
	}
	return fmt.Sprintf("add %q to transaction.offset.commit.legacy.groups in each kcoord, and send SIGHUP", id+"=allow")
}
