package check

import (
	"cmp"
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/access"
	"github.com/kcoord/kcoord/api/kafka/upstream"
	"github.com/kcoord/kcoord/internal/cluster"
)

// watchRight is a right that kcoord watch can use.
type watchRight struct {
	operation string
	on        resource
	purpose   string // what kcoord does with the right; completes "It needs this right to …"
	cover     func() (Coverage, error)
}

// watchRights checks each right that kcoord watch uses. A missing right is a failure only if kcoord can neither read
// __consumer_offsets nor poll the groups.
func (c *checker) watchRights(ctx context.Context) {
	b := anyVersion{c.conn}
	scope := func(s Scope) func() (Coverage, error) { return func() (Coverage, error) { return s.cover(b) } }
	groups, groupsErr := DescribeGroups.cover(b)
	topics, topicsErr := DescribeTopics.cover(b)
	isExact := c.exactHistory(ctx, groups.HasDefault && topics.HasDefault)
	rights := []watchRight{
		{"Describe", allGroups, "list, describe and poll groups, and make plans", func() (Coverage, error) { return groups, groupsErr }},
		{"Describe", allTopics, "show and poll offsets, compute the lag, and make plans", func() (Coverage, error) { return topics, topicsErr }},
		{"Read", allTopics, "measure the lag in seconds and without transaction markers, see what transactions block, and apply plans", scope(readTopics)},
		{"DescribeConfigs", theCluster, "tell an expiry from a deletion, and warn before offsets expire", c.coverConfigs(kmsg.ConfigResourceTypeBroker)},
		{"DescribeConfigs", allTopics, "warn before retention deletes unread records", c.coverConfigs(kmsg.ConfigResourceTypeTopic)},
		{"Describe", allTxns, "show the broker's open transactions", scope(describeTxns)},
		{"Read", allGroups, "apply plans that set offsets, such as an undo", scope(readGroups)},
		{"Delete", allGroups, "apply plans that delete offsets", scope(deleteGroups)},
	}
	if !isExact {
		rights = append(rights, watchRight{"Describe", theCluster, "delete groups while it polls", func() (Coverage, error) { return coverACLs(ctx, b) }})
	}
	for _, r := range rights {
		switch has, err := r.cover(); {
		case errors.Is(err, cluster.ErrUnsupported):
			c.add(Warn, "The broker is too old for kcoord to %s. That needs Kafka 3.0.", r.purpose)
		case err != nil:
			c.add(Warn, "The broker does not show whether kcoord's account has %s on %s: %s.", r.operation, r.on.name, ShortError(err))
		case !has.HasDefault:
			c.add(Warn, "kcoord's account lacks %s on %s. It needs this right to %s.", r.operation, r.on.name, r.purpose)
			c.addGrant(r.operation, r.on.flags)
		case has.Exceptions != nil:
			c.add(Warn, "kcoord's account has %s on %s except %s. It needs this right to %s. Grant it on just these, and remove ACLs that deny it.",
				r.operation, r.on.name, NameExceptions(has.Exceptions), r.purpose)
		default:
			c.add(OK, "%s on %s lets kcoord %s.", r.operation, r.on.name, r.purpose)
		}
	}
}

// exactHistory checks that kcoord can read __consumer_offsets, and reports whether it can.
func (c *checker) exactHistory(ctx context.Context, mayPoll bool) bool {
	level, result := Warn, "So kcoord polls the groups, and their history is sampled."
	if !mayPoll {
		level, result = Fail, "kcoord cannot poll all groups either, because that needs Describe on all groups and topics."
	}
	if address := c.advertisedKcoord(ctx); address != "" {
		c.add(level, "A kcoord sidecar or gateway answers on %s, and %s lacks the state of its groups. %s "+
			"For the exact history, use the page and the admin API of that kcoord.", address, offsetsTopic, result)
		return false
	}
	switch err := c.fetchOffsetsTopic(); {
	case err == nil:
		c.add(OK, "Read on %s lets kcoord keep an exact history, also of the time before its first start.", offsetsTopic)
		return true
	case errors.Is(err, kerr.TopicAuthorizationFailed):
		c.add(level, "kcoord's account lacks Read on %s. It needs this right to keep an exact history. %s", offsetsTopic, result)
		c.addGrant("Read", "--topic "+offsetsTopic)
	case errors.Is(err, kerr.UnknownTopicOrPartition) && c.hasNoGroups(ctx):
		c.add(OK, "Read on %s lets kcoord keep an exact history. The brokers create this topic with their first group.", offsetsTopic)
		return true
	default:
		c.add(level, "The broker does not serve %s: %s. %s", offsetsTopic, ShortError(err), result)
	}
	return false
}

func (c *checker) hasNoGroups(ctx context.Context) bool {
	listed, err := c.admin.ListGroups(ctx)
	return err == nil && len(listed) == 0
}

// coverConfigs returns a function that tests the right DescribeConfigs. Depending on the resource type, it tests the right on the
// cluster, or on a topic that does not exist.
func (c *checker) coverConfigs(resource kmsg.ConfigResourceType) func() (Coverage, error) {
	name := cluster.RandomName()
	if resource == kmsg.ConfigResourceTypeBroker {
		name = "" // the defaults of all brokers
	}
	return func() (Coverage, error) {
		resp, err := c.conn.Ask(&kmsg.DescribeConfigsRequest{Version: 1, Resources: []kmsg.DescribeConfigsRequestResource{{ResourceType: resource, ResourceName: name}}})
		if err != nil {
			return Coverage{}, err
		}
		for _, r := range resp.(*kmsg.DescribeConfigsResponse).Resources {
			switch r.ErrorCode {
			case 0, kerr.UnknownTopicOrPartition.Code:
				return Coverage{HasDefault: true}, nil
			case kerr.ClusterAuthorizationFailed.Code, kerr.TopicAuthorizationFailed.Code:
				return Coverage{}, nil
			}
			err = kerr.ErrorForCode(r.ErrorCode)
		}
		return Coverage{}, cmp.Or(err, access.ErrUndecided)
	}
}

// coverACLs tests the right to read the ACLs.
func coverACLs(ctx context.Context, b anyVersion) (Coverage, error) {
	_, err := cluster.TopicACLs(ctx, cluster.RequestorFunc(func(_ context.Context, req kmsg.Request) (kmsg.Response, error) { return b.Ask(req) }))
	if errors.Is(err, kerr.ClusterAuthorizationFailed) {
		return Coverage{}, nil
	}
	return Coverage{HasDefault: err == nil}, err
}

// anyVersion lets the requests with which package access tests rights work with Kafka 2.8. That broker closes the connection
// after a request that it does not know. So anyVersion never sends a request version that the broker lacks. If an OffsetFetch is
// too new, anyVersion replaces it with requests of version 2. If any other request is too new, it returns cluster.ErrUnsupported.
type anyVersion struct{ *upstream.Conn }

func (b anyVersion) Ask(req kmsg.Request) (kmsg.Response, error) {
	if req.GetVersion() <= cluster.MaxVersion(b.Versions, kmsg.Key(req.Key())) {
		return b.Conn.Ask(req)
	}
	fetch, ok := req.(*kmsg.OffsetFetchRequest)
	if !ok {
		return nil, cluster.ErrUnsupported
	}
	all := new(kmsg.OffsetFetchResponse)
	for _, g := range fetch.Groups {
		resp, err := b.Conn.Ask(&kmsg.OffsetFetchRequest{Version: 2, Group: g.Group, Topics: []kmsg.OffsetFetchRequestTopic{}})
		if err != nil {
			return nil, err
		}
		all.Groups = append(all.Groups, kmsg.OffsetFetchResponseGroup{Group: g.Group, ErrorCode: resp.(*kmsg.OffsetFetchResponse).ErrorCode})
	}
	return all, nil
}
