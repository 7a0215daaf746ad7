package check

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/access"
	"github.com/kcoord/kcoord/internal/cluster"
)

const allowEveryone = "allow.everyone.if.no.acl.found"

// ErrLockOut means that the commands of RightsCommands may take rights from other users. Errors wrap it.
var ErrLockOut = errors.New("the brokers may have " + allowEveryone + "=true")

// RuleOutLockOut returns nil only if the commands of RightsCommands take no right from anyone. They do if the brokers allow
// everything on resources without ACLs, and a command adds the first ACL to such a resource. b is an administrator's connection to
// one of the brokers.
func RuleOutLockOut(b access.Broker, brokers []kmsg.MetadataResponseBroker) error {
	if !mayAllowEveryone(b, brokers) {
		return nil
	}
	var lockOut error
	for _, r := range []struct {
		resource
		kind  kmsg.ACLResourceType
		right access.Right
	}{
		{allTopics, kmsg.ACLResourceTypeTopic, access.TopicWrite},
		{allGroups, kmsg.ACLResourceTypeGroup, access.GroupRead},
		{allTxns, kmsg.ACLResourceTypeTransactionalId, access.TxnWrite},
		{theCluster, kmsg.ACLResourceTypeCluster, access.ClusterAction},
	} {
		name := cluster.RandomName()
		if r.resource == theCluster {
			name = access.Cluster
		}
		if has, err := hasACLs(b, r.kind, name); err != nil {
			return err
		} else if has {
			continue
		}
		// A denial proves that the setting is off. A permission proves nothing, because the administrator may be a super user.
		if isAllowed, err := access.Allowed(b, r.right, name); err != nil || !isAllowed {
			return err
		}
		lockOut = cmp.Or(lockOut, fmt.Errorf("%w, and then the first ACL on %s locks out the applications that have no ACLs", ErrLockOut, r.name))
	}
	return lockOut
}

// mayBeAllowEveryone reports whether a broker's setting may be allowEveryone=true. Kafka lists the authorizer's settings, but may hide their
// values.
func mayBeAllowEveryone(key string, value *string) bool {
	return key == allowEveryone && (value == nil || *value != "false")
}

// mayAllowEveryone reports whether allowEveryone may be true. It asks about all brokers, because b leads to one of them, which
// describes only itself.
func mayAllowEveryone(b access.Broker, brokers []kmsg.MetadataResponseBroker) bool {
	req := &kmsg.DescribeConfigsRequest{Version: 1}
	for _, broker := range brokers {
		req.Resources = append(req.Resources, kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: strconv.Itoa(int(broker.NodeID))})
	}
	resp, err := b.Ask(req)
	return err != nil || !slices.ContainsFunc(resp.(*kmsg.DescribeConfigsResponse).Resources, func(r kmsg.DescribeConfigsResponseResource) bool {
		return r.ErrorCode == 0 && len(r.Configs) > 0 && !slices.ContainsFunc(r.Configs, func(c kmsg.DescribeConfigsResponseResourceConfig) bool {
			return mayBeAllowEveryone(c.Name, c.Value)
		})
	})
}

// hasACLs reports whether any ACL applies to a resource.
func hasACLs(b access.Broker, kind kmsg.ACLResourceType, name string) (bool, error) {
	acls, err := cluster.ListACLs(b.Ask, 1, kind)
	return slices.ContainsFunc(acls, func(r kmsg.DescribeACLsResponseResource) bool {
		return isWildcard(r) || r.ResourceName == name && r.ResourcePatternType == kmsg.ACLResourcePatternTypeLiteral
	}), err
}
