package check

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/access"
	"github.com/kcoord/kcoord/api/kafka/upstream"
)

// AllowsAll reports whether a connection has a right on all topics or groups. It asks about a random name, which only a
// wildcard matches.
func AllowsAll(b access.Broker, r access.Right) (bool, error) {
	return access.Allowed(b, r, rand.Text()+"-kcoord-check")
}

// rights checks the rights that kcoord's account needs. It does not read ACLs, so it works with every authorizer.
func (c *checker) rights(ctx context.Context) {
	before := len(c.found)
	for _, need := range []struct {
		upstream.Right
		isAllowed func() (bool, error)
	}{
		{upstream.DescribeTopics, func() (bool, error) { return AllowsAll(c.conn, access.TopicDescribe) }},
		{upstream.ReadTopics, func() (bool, error) { return AllowsAll(c.conn, access.TopicRead) }},
		{upstream.WriteMarkers, c.mayWriteMarkers},
		{upstream.GetProducerIDs, c.mayGetProducerIDs},
	} {
		on := "the cluster"
		if need.OnTopics {
			on = "all topics"
		}
		if allowed, err := need.isAllowed(); err != nil {
			c.add(Warn, "The broker does not show whether kcoord's account has %s on %s: %s.", need.Operation, on, ShortError(err))
		} else if !allowed {
			c.add(Fail, "kcoord's account lacks %s on %s, so %s.", need.Operation, on, need.Without)
			c.addGrant(need.Right)
		}
	}
	if len(c.found) == before {
		c.deniedTopics(ctx)
	}
}

// deniedTopics finds ACLs that override the account's right to read all topics.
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

func (c *checker) mayWriteMarkers() (bool, error) {
	if allowed, err := access.Allowed(c.conn, access.ClusterAction, access.Cluster); allowed || err != nil {
		return allowed, err
	}
	// Newer brokers also accept Alter. This request is the last resort, because the broker logs a denial as an error.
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

// addGrant extends the latest finding with the command that grants a missing right.
func (c *checker) addGrant(r upstream.Right) {
	resource := "--cluster"
	if r.OnTopics {
		resource = "--topic '*'"
	}
	principal := strings.ReplaceAll(cmp.Or(c.principal, "User:NAME"), `'`, `'\''`)
	f := &c.found[len(c.found)-1]
	f.Text += " An administrator can grant it:"
	f.Command = fmt.Sprintf("kafka-acls.sh --bootstrap-server %s --command-config admin.properties --add --allow-principal '%s' --operation %s %s",
		c.conn.Addr, principal, r.Operation, resource)
	c.hasAuthorizer = true
}

// authorizer warns if the broker has ACLs that kcoord would not apply.
func (c *checker) authorizer(context.Context) {
	if c.hasAuthorizer && !c.config.Authorize {
		c.add(Warn, "The broker has an authorizer, but kcoord would let every client use all groups and transactional ids. Set authorization.enable=true.")
	}
}

// principalOf returns the principal of a connection, or "" if the broker does not name it.
func principalOf(conn *upstream.Conn) string {
	principal, _ := access.Principal(conn) // empty after an error
	return principal
}
