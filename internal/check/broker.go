package check

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/upstream"
)

// versions checks that the broker supports the requests that kcoord sends.
func (c *checker) versions(ctx context.Context) {
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName, req.ClientSoftwareVersion = "kcoord-check", "1"
	resp, err := req.RequestWith(ctx, c.client)
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err != nil {
		c.add(Fail, "The broker does not report its API versions: %s.", ShortError(err))
		return
	}
	highest := map[int16]int16{}
	for _, k := range resp.ApiKeys {
		highest[k.ApiKey] = k.MaxVersion
	}
	metadata, has := highest[3]
	switch {
	case !has || metadata < 4:
		c.add(Fail, "The broker is too old: it supports Metadata up to version %d, but kcoord needs version 4 (Kafka 0.11).", metadata)
	case metadata < 10:
		c.add(Warn, "The broker has no topic ids, which Kafka 2.8 introduced (it supports Metadata up to version %d). If a topic is deleted and created again within %s, kcoord does not notice and keeps the old offsets.", metadata, time.Second)
	default:
		c.add(OK, "The broker's API versions are new enough (Metadata up to version %d).", metadata)
	}
}

// advertised checks the address to which clients connect. They look up the coordinator's node id in Metadata and
// connect to that node's address.
func (c *checker) advertised(ctx context.Context) {
	var at []string
	for _, b := range c.meta.Brokers {
		address := net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port)))
		if address == c.o.Advertise {
			c.add(OK, "Broker %d advertises kcoord's address, %s.", b.NodeID, address)
			c.otherSidecars(ctx)
			return
		}
		at = append(at, fmt.Sprintf("%d at %s", b.NodeID, address))
	}
	if len(at) == 1 {
		c.add(Warn, "The broker does not advertise kcoord's address (broker %s), so clients would bypass kcoord. To let kcoord take over, set advertised.listeners=PLAINTEXT://%s at the broker and restart it.", at[0], c.o.Advertise)
		return
	}
	c.add(Fail, "None of the brokers (%s) advertises kcoord's address, %s, so clients would bypass kcoord. Set advertised.listeners of the broker behind kcoord to this address, or run kcoord as a gateway (gateway.listen).",
		strings.Join(at, ", "), c.o.Advertise)
}

// otherSidecars checks that all other brokers have a sidecar, and that the sidecars are one quorum.
func (c *checker) otherSidecars(ctx context.Context) {
	if len(c.meta.Brokers) == 1 {
		return
	}
	var without []string
	quorum, isOneQuorum := "", true
	for _, b := range c.meta.Brokers {
		address := net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port)))
		if instance := instanceAt(ctx, address); instance != "" {
			quorum = cmp.Or(quorum, instance)
			isOneQuorum = isOneQuorum && instance == quorum && strings.HasPrefix(instance, upstream.QuorumPrefix)
		} else if address != c.o.Advertise {
			without = append(without, fmt.Sprintf("%d at %s", b.NodeID, address))
		}
	}
	switch {
	case !isOneQuorum:
		c.add(Fail, "The sidecars of the brokers are not nodes of one quorum, so each has its own groups. Format their data folders with kcoord storage format and the same --cluster-id.")
	case len(without) > 0:
		c.add(Warn, "No kcoord responds at the addresses of these brokers: %s. Give each broker a sidecar of the same quorum before clients connect.", firstNames(without))
	default:
		c.add(OK, "All other brokers have sidecars of one quorum.")
	}
}

// settings checks the broker's configuration.
func (c *checker) settings(ctx context.Context) {
	id := int32(0)
	for i, b := range c.meta.Brokers {
		if i == 0 || net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port))) == c.o.Advertise {
			id = b.NodeID
		}
	}
	configs, err := c.admin.DescribeBrokerConfigs(ctx, id)
	var of kadm.ResourceConfig
	if err == nil {
		of, err = configs.On(strconv.Itoa(int(id)), nil)
		err = errors.Join(err, of.Err)
	}
	if err != nil {
		c.add(Warn, "The broker's settings cannot be read (%s). Grant DescribeConfigs on the cluster, or make sure yourself that transaction.partition.verification.enable is false.", ShortError(err))
		return
	}
	values := map[string]string{}
	for _, e := range of.Configs {
		if e.Value != nil {
			values[e.Key] = *e.Value
		}
	}
	switch v, has := values["transaction.partition.verification.enable"]; {
	case !has:
		c.add(OK, "The broker does not verify the partitions of transactions (Kafka before 3.6).")
	case v == "false":
		c.add(OK, "transaction.partition.verification.enable is false.")
	default:
		c.add(Warn, "transaction.partition.verification.enable is %s: the broker would ask its own coordinator about transactions that kcoord coordinates, and refuse their records. Set it to false before transactions go through kcoord.", v)
	}
	if v, has := values["offsets.topic.num.partitions"]; has && v != "50" {
		c.add(Warn, "The broker has offsets.topic.num.partitions=%s, and kcoord must have the same value from its first start on. Pass the broker's server.properties to kcoord serve with --properties.", v)
	}
}

// rights checks that kcoord may write transaction markers.
func (c *checker) rights(ctx context.Context) {
	req := kmsg.NewPtrDescribeClusterRequest()
	req.IncludeClusterAuthorizedOperations = true
	resp, err := req.RequestWith(ctx, c.client)
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err != nil {
		c.add(Warn, "The rights of this connection cannot be read: %s.", ShortError(err))
		return
	}
	const clusterAction, alter = 9, 7
	may := func(op int) bool { return resp.ClusterAuthorizedOperations>>op&1 == 1 }
	switch {
	case resp.ClusterAuthorizedOperations == -1<<31:
		c.add(Warn, "The broker does not report the rights of this connection. Transactions need ClusterAction or Alter on the cluster.")
	case may(clusterAction) || may(alter):
		c.add(OK, "This connection may write transaction markers (ClusterAction or Alter on the cluster).")
	default:
		c.add(Warn, "This connection has neither ClusterAction nor Alter on the cluster. kcoord needs one of them to end transactions.")
	}
}

// groups warns if the broker's groups have members, because their offsets may still change while they are copied to
// kcoord. It also warns about groups that kcoord does not support.
func (c *checker) groups(ctx context.Context) {
	listed, err := c.admin.ListGroups(ctx)
	if err != nil {
		c.add(Warn, "The broker's groups cannot be listed: %s.", ShortError(err))
		return
	}
	var active, others []string
	for _, g := range listed.Sorted() {
		if g.GroupType != "" && g.GroupType != "classic" {
			others = append(others, fmt.Sprintf("%s (%s)", g.Group, g.GroupType))
		}
		if g.State != "Empty" && g.State != "Dead" && g.State != "" {
			active = append(active, g.Group)
		}
	}
	switch {
	case len(listed) == 0:
		c.add(OK, "The broker has no groups, so there are no offsets to copy.")
	case len(active) == 0:
		c.add(OK, "None of the broker's groups (%d) has members. Copy their offsets with kcoord offsets import.", len(listed))
	default:
		c.add(Warn, "Of the broker's groups (%d), these have members (%d): %s. Stop the members before the last kcoord offsets import, so that no offsets change afterwards.",
			len(listed), len(active), firstNames(active))
	}
	if len(others) > 0 {
		c.add(Warn, "These groups (%d) use a protocol that kcoord does not support yet: %s. Set group.protocol=classic in the clients of consumer groups. Share groups have no classic protocol.",
			len(others), firstNames(others))
	}
}

// firstNames returns the first few names of a list and the number of the others.
func firstNames(names []string) string {
	if more := len(names) - 5; more > 0 {
		names = append(slices.Clone(names[:5]), fmt.Sprintf("and %d more", more))
	}
	return strings.Join(names, ", ")
}
