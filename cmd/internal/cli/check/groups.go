package check

import (
	"context"
	"fmt"
)

// groups says which of the broker's groups can move to kcoord.
func (c *checker) groups(ctx context.Context) {
	if allowed, err := c.mayDescribeCluster(); err == nil && !allowed {
		return // checker.rights reports the missing right
	}
	listed, err := c.admin.ListGroups(ctx)
	if err != nil {
		c.add(Warn, "The broker's groups cannot be listed: %s.", ShortError(err))
		return
	}
	var staying []string
	for _, g := range listed.Sorted() {
		if g.GroupType != "" && g.GroupType != "classic" && g.GroupType != "consumer" {
			staying = append(staying, fmt.Sprintf("%s (%s)", g.Group, g.GroupType))
		}
	}
	if len(listed) == 0 {
		c.add(OK, "The broker has no groups.")
	}
	if n := len(listed) - len(staying); n > 0 {
		c.add(OK, "The broker's groups (%d) stay there until you move them with kcoord groups take. Their consumers can keep running. "+
			"This number includes any copies of kcoord's own groups.", n)
	}
	if len(staying) > 0 {
		c.add(OK, "Streams groups and share groups (%d) work through kcoord, but always stay with the broker: %s.", len(staying), firstNames(staying))
	}
}
