package check

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/access"
	"github.com/kcoord/kcoord/api/kafka/upstream"
	"github.com/kcoord/kcoord/cmd/internal/config"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/net/ssl"
	"github.com/kcoord/kcoord/internal/text/shell"
)

// rights checks each of accountRights.
func (c *checker) rights(ctx context.Context) {
	var topics Coverage
	isComplete := map[Level]bool{Fail: true, Warn: true}
	for _, r := range accountRights {
		before := len(c.found)
		has := c.right(r)
		if r.describe == &DescribeTopics {
			topics = has
		}
		isComplete[r.level] = isComplete[r.level] && len(c.found) == before
	}
	switch {
	case topics.IsOpen && topics.HidesACLs:
		c.add(Warn, "%s Some topics may be hidden from it already. To find them, this check needs Describe on the cluster.", openBroker)
	case topics.IsOpen && (c.mayAllowEveryone || topics.Exceptions != nil):
		c.add(Warn, "%s", openBroker)
	case isComplete[Fail]:
		c.deniedTopics(ctx)
	}
	if isComplete[Warn] {
		c.add(OK, "kcoord's account may move groups and transactional ids, and mirror offsets.")
	}
}

// right tests one right of kcoord's account, and adds findings for the resources on which it is missing.
func (c *checker) right(r accountRight) Coverage {
	has, err := r.cover(c)
	switch {
	case err != nil:
		c.add(Warn, "The broker does not show whether kcoord's account has %s on %s: %s.", r.operation, r.on.name, ShortError(err))
	case !has.HasDefault:
		c.add(r.level, "kcoord's account lacks %s on %s, so %s.", r.operation, r.on.name, r.without)
		c.addGrant(r.operation, r.on.flags)
	case r.describe == &DescribeTopics:
		c.exceptions(c.coverDescribe(r).Exceptions, has.Exceptions)
	default:
		c.warnOfExceptions(r, has.Exceptions)
	}
	return has
}

// coverDescribe tests whether kcoord's account has Describe on the resources of r. The right r normally implies Describe, but an
// ACL can still deny it.
func (c *checker) coverDescribe(r accountRight) Coverage {
	has, err := r.describe.cover(c.conn)
	if err != nil {
		c.add(Warn, "The broker does not show whether kcoord's account has Describe on %s: %s.", r.on.name, ShortError(err))
	} else if !has.HasDefault {
		c.add(r.level, "kcoord's account lacks Describe on %s, although %s includes it. Remove the ACLs that deny it.", r.on.name, r.operation)
	}
	return has
}

// warnOfExceptions names the groups or transactional ids on which the account lacks the right r, or the Describe right that r
// implies.
func (c *checker) warnOfExceptions(r accountRight, missing []Exception) {
	noun := strings.TrimPrefix(r.on.name, "all ")
	if missing != nil {
		c.add(Warn, "kcoord's account lacks %s on some %s (%s), so %s. Grant it on just these, and remove ACLs that deny it.", r.operation, noun, NameExceptions(missing), r.without)
	}
	if r.describe == nil {
		return
	}
	denied := slices.DeleteFunc(c.coverDescribe(r).Exceptions, func(e Exception) bool { return slices.Contains(missing, e) })
	if len(denied) > 0 {
		c.add(Warn, "kcoord's account lacks Describe on some %s (%s), so kcoord can neither move them nor copy them to the broker. Remove the ACLs that deny it.", noun, NameExceptions(denied))
	}
}

const openBroker = "The broker seems to have allow.everyone.if.no.acl.found=true. Unless kcoord's account is a super user, it loses each topic that gets an ACL, " +
	"and commits for that topic fail. So grant it Read on each topic or prefix that has ACLs, but not on all topics: that would lock other users out."

// exceptions adds findings for the topics and topic prefixes on which kcoord's account lacks Describe or Read. It is safe to
// recommend a grant for them: they already have ACLs, so one more ACL takes no access away from other users.
func (c *checker) exceptions(describe, read []Exception) {
	var denied, literal, prefixed []Exception
	all := slices.Concat(describe, read)
	slices.SortFunc(all, compareExceptions)
	for _, e := range slices.CompactFunc(all, func(a, b Exception) bool { return a.String() == b.String() }) {
		switch {
		case e.IsDenied:
			denied = append(denied, e)
		case e.IsPrefix:
			prefixed = append(prefixed, e)
		default:
			literal = append(literal, e)
		}
	}
	if denied != nil {
		c.add(Fail, "ACLs deny kcoord's account Describe or Read on these topics: %s. Remove these ACLs.", NameExceptions(denied))
	}
	for _, missing := range [][]Exception{literal, prefixed} {
		if missing == nil {
			continue
		}
		var flags []string
		if missing[0].IsPrefix {
			flags = append(flags, "--resource-pattern-type prefixed")
		}
		for _, e := range missing {
			flags = append(flags, "--topic="+shell.Quote(e.Name))
		}
		c.add(Fail, "kcoord's account lacks Read on these topics, which have ACLs for other users: %s. Without Describe, which Read includes, %s.",
			NameExceptions(missing), upstream.DescribeTopics.Without)
		c.addGrant("Read", strings.Join(flags, " "))
	}
}

// deniedTopics tests the right Read on each topic that the account can list. This also works with an authorizer that has rules of
// its own.
func (c *checker) deniedTopics(ctx context.Context) {
	var denied map[string]bool
	topics, err := c.admin.ListTopics(ctx)
	if err == nil {
		denied, err = new(access.Cache).Denied(c.conn, access.Freshness{}, access.TopicRead, topics.Names())
	}
	if err == nil && len(denied) > 0 {
		c.add(Fail, "kcoord's account lacks Read on these topics: %s. Remove the ACLs that deny it.", firstNames(slices.Sorted(maps.Keys(denied))))
		return
	}
	c.add(OK, "kcoord's account may read all topics, write transaction markers and get producer ids.")
}

// mayReadGroupSettings reports whether the account may read the settings of groups. It also returns true if groups have no
// settings of their own, as before Kafka 4.0.
func (c *checker) mayReadGroupSettings() (bool, error) {
	if cluster.MaxVersion(c.conn.Versions, kmsg.ConsumerGroupHeartbeat) < 1 || c.config.OnlyClassicGroups {
		return true, nil
	}
	return access.Allowed(c.conn, access.GroupDescribeConfigs, cluster.RandomName())
}

func (c *checker) mayWriteMarkers() (bool, error) {
	if allowed, err := access.Allowed(c.conn, access.ClusterAction, access.Cluster); allowed || err != nil {
		return allowed, err
	}
	// Newer brokers also accept markers from an account with the right Alter, so try an actual WriteTxnMarkers request. Try it
	// last, because the broker logs an error if it denies the request.
	resp, err := c.conn.Ask(&kmsg.WriteTxnMarkersRequest{Version: 1, Markers: []kmsg.WriteTxnMarkersRequestMarker{{
		Topics: []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: "kcoord-check", Partitions: []int32{math.MaxInt32}}},
	}}})
	if err != nil {
		return false, err
	}
	m := resp.(*kmsg.WriteTxnMarkersResponse).Markers
	return len(m) > 0 && len(m[0].Topics) > 0 && len(m[0].Topics[0].Partitions) > 0 &&
		m[0].Topics[0].Partitions[0].ErrorCode == kerr.UnknownTopicOrPartition.Code, nil
}

func (c *checker) mayGetProducerIDs() (bool, error) {
	resp, err := c.conn.Ask(&kmsg.InitProducerIDRequest{Version: 1, TransactionTimeoutMillis: math.MaxInt32})
	return err == nil && resp.(*kmsg.InitProducerIDResponse).ErrorCode != kerr.ClusterAuthorizationFailed.Code, err
}

const onCluster = "--cluster"

// openedToAll says, for each operation, what every client could do if User:ANONYMOUS had that right.
var openedToAll = map[string]string{
	"ClusterAction":   "act as a broker: read the records of all topics, and commit or abort any transaction",
	"IdempotentWrite": "get producer ids",
	"Read":            "read the records of these topics, or join these groups and change their offsets",
	"Delete":          "delete all groups and their offsets",
	"Write":           "use any transactional id, and fence its producer",
	"Describe":        "list these topics, or the cluster's groups and ACLs",
	"DescribeConfigs": "read the brokers' settings, or those of topics or groups",
}

// addGrant extends the latest finding with the command that grants a missing right. The argument resource contains the flags of
// kafka-acls.sh that select the resource.
func (c *checker) addGrant(operation, resource string) {
	f := &c.found[len(c.found)-1]
	c.hasAuthorizer = true
	if a := c.config.Account; a.Protocol.HasSASL() && a.SASL.MechanismName() == "AWS_MSK_IAM" {
		f.Text += " " + iamAdvice(operation, resource)
		return
	}
	principal := c.principal
	if principal == "" && c.config.Account.Protocol == config.Plaintext {
		principal = ssl.Anonymous
	}
	if principal == ssl.Anonymous {
		f.Text += fmt.Sprintf(" The account is %s, so this right lets every client without a login %s. Give kcoord a login of its own instead (see https://github.com/kcoord/kcoord/blob/main/docs/operate/security.md)."+
			" If you trust everyone who can reach the broker or kcoord, an administrator can grant it:", principal, openedToAll[operation])
	} else {
		f.Text += " An administrator can grant it:"
	}
	f.Command = fmt.Sprintf("kafka-acls.sh --bootstrap-server %s --command-config admin.properties --add --allow-principal %s --operation %s %s",
		shell.Command("%s", c.toolsAddress()), shell.Quote(cmp.Or(principal, "User:NAME")), operation, resource)
}

// authorizer adds a finding on whether kcoord enforces the broker's ACLs. It adds none if the broker has no authorizer, or if
// kcoord's settings already turn authorization on.
func (c *checker) authorizer(context.Context) {
	switch {
	case !c.hasAuthorizer || c.config.Authorize:
	case c.config.AuthorizesIfNeeded():
		c.add(OK, "The broker has an authorizer, so kcoord checks the rights of clients.")
	default:
		c.add(Warn, "The broker has an authorizer, but kcoord would let every client use all groups and transactional ids. Remove authorization.enable=false.")
	}
}

// principalOf returns the principal of a connection, or "" if the broker does not name it.
func principalOf(conn *upstream.Conn) string {
	principal, _ := access.Principal(conn) // empty after an error
	return principal
}
