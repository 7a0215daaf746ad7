package check

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/access"
)

// ownerRights are the rights with which kcoord leaves names to the broker, mirrors offsets and moves names. kcoord also
// runs without them.
var ownerRights = []struct {
	Scope
	flag    string
	without string
	// describe is the right that this one includes. An ACL can still deny it, and a denial wins.
	describe *Scope
}{
	{
		readGroups, "--group",
		"kcoord can neither move nor mirror them. Without Describe, which Read includes, it treats the broker's groups as new, and their consumers lose their offsets",
		&DescribeGroups,
	},
	{
		deleteGroups, "--group",
		"the mirror cannot delete their offsets at the broker",
		nil,
	},
	{
		Scope{"transactional ids", access.TxnWrite, access.TopicWrite, kmsg.ACLResourceTypeTransactionalId, kmsg.ACLOperationWrite}, "--transactional-id",
		"kcoord cannot move them. Without Describe, which Write includes, it treats the broker's ids as new, does not fence their producers, and misses their late records",
		&describeTxns,
	},
}

var operationNames = map[kmsg.ACLOperation]string{kmsg.ACLOperationRead: "Read", kmsg.ACLOperationDelete: "Delete", kmsg.ACLOperationWrite: "Write"}

// owners checks the rights of ownerRights.
func (c *checker) owners(context.Context) {
	before := len(c.found)
	for _, need := range ownerRights {
		operation := operationNames[need.operation]
		has, err := Cover(c.conn, need.Scope)
		switch {
		case err != nil:
			c.add(Warn, "The broker does not show whether kcoord's account has %s on all %s: %s.", operation, need.Noun, ShortError(err))
		case !has.HasDefault:
			c.add(Warn, "kcoord's account lacks %s on all %s, so %s.", operation, need.Noun, need.without)
			c.addGrant(operation, need.flag+" '*'")
		case has.Exceptions != nil:
			c.add(Warn, "kcoord's account lacks %s on some %s (%s), so %s. Grant it on just these, and remove ACLs that deny it.",
				operation, need.Noun, NameExceptions(has.Exceptions), need.without)
		}
		if err == nil && has.HasDefault && need.describe != nil {
			c.deniedDescribe(*need.describe, has.Exceptions)
		}
	}
	if len(c.found) == before {
		c.add(OK, "kcoord's account may move groups and transactional ids, and mirror offsets.")
	}
}

// deniedDescribe reports the names on which an ACL denies Describe, unless an earlier warning has named them.
func (c *checker) deniedDescribe(s Scope, reported []Exception) {
	const effect = "so kcoord can neither move them nor copy them to the broker. Remove the ACLs that deny it."
	has, err := s.cover(c.conn)
	denied := slices.DeleteFunc(has.Exceptions, func(e Exception) bool {
		return slices.ContainsFunc(reported, func(r Exception) bool { return compareExceptions(r, e) == 0 })
	})
	switch {
	case err != nil:
		c.add(Warn, "The broker does not show whether kcoord's account has Describe on all %s: %s.", s.Noun, ShortError(err))
	case !has.HasDefault:
		c.add(Warn, "kcoord's account lacks Describe on all %s, %s", s.Noun, effect)
	case len(denied) > 0:
		c.add(Warn, "kcoord's account lacks Describe on some %s (%s), %s", s.Noun, NameExceptions(denied), effect)
	}
}

// groups says which of the broker's groups can move to kcoord.
func (c *checker) groups(ctx context.Context) {
	if allowed, err := access.Allowed(c.conn, access.ClusterDescribe, access.Cluster); err == nil && !allowed {
		c.add(Warn, "The broker's groups were not checked. This check needs Describe on the cluster.")
		c.addGrant("Describe", onCluster)
		return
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
