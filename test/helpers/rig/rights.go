package rig

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Right is an operation on a resource.
type Right struct {
	Resource  kmsg.ACLResourceType
	Name      string
	Operation kmsg.ACLOperation
}

// OnTopic returns a right on a topic. The name * stands for all topics.
func OnTopic(name string, op kmsg.ACLOperation) Right {
	return Right{kmsg.ACLResourceTypeTopic, name, op}
}

// OnGroup returns a right on a group.
func OnGroup(name string, op kmsg.ACLOperation) Right {
	return Right{kmsg.ACLResourceTypeGroup, name, op}
}

// OnTransaction returns a right on a transactional id.
func OnTransaction(id string, op kmsg.ACLOperation) Right {
	return Right{kmsg.ACLResourceTypeTransactionalId, id, op}
}

// OnCluster returns a right on the cluster.
func OnCluster(op kmsg.ACLOperation) Right {
	return Right{kmsg.ACLResourceTypeCluster, "kafka-cluster", op}
}

// AccountRights are the rights that docs/operate/security.md requires for kcoord's account.
var AccountRights = []Right{
	OnTopic("*", kmsg.ACLOperationRead), OnCluster(kmsg.ACLOperationClusterAction), OnCluster(kmsg.ACLOperationIdempotentWrite), OnCluster(kmsg.ACLOperationDescribe),
}

// GrantDefaults gives kcoord the AccountRights, and alice all rights on topics, groups and transactional ids.
func (s *Secured) GrantDefaults(t T) {
	t.Helper()
	const all = kmsg.ACLOperationAll
	s.Grant(t, "kcoord", AccountRights...)
	s.Grant(t, "alice", OnTopic("*", all), OnGroup("*", all), OnTransaction("*", all))
}

// Grant adds rights to a user, and waits until all brokers apply them.
func (s *Secured) Grant(t T, user string, rights ...Right) {
	t.Helper()
	req := &kmsg.CreateACLsRequest{Version: 1}
	for _, r := range rights {
		req.Creations = append(req.Creations, kmsg.CreateACLsRequestCreation{
			ResourceType: r.Resource, ResourceName: r.Name, ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
			Principal: "User:" + user, Host: "*", Operation: r.Operation, PermissionType: kmsg.ACLPermissionTypeAllow,
		})
	}
	changeRights[*kmsg.CreateACLsResponse](t, s.Brokers, user, req, func(has map[Right]bool) bool {
		return !slices.ContainsFunc(rights, func(r Right) bool { return !has[r] })
	})
}

// Revoke removes all rights of a user, and waits until all brokers have done so.
func (s *Secured) Revoke(t T, user string) {
	t.Helper()
	req := &kmsg.DeleteACLsRequest{Version: 1, Filters: []kmsg.DeleteACLsRequestFilter{{
		ResourceType: kmsg.ACLResourceTypeAny, ResourcePatternType: kmsg.ACLResourcePatternTypeAny,
		Principal: new("User:" + user), Operation: kmsg.ACLOperationAny, PermissionType: kmsg.ACLPermissionTypeAny,
	}}}
	changeRights[*kmsg.DeleteACLsResponse](t, s.Brokers, user, req, func(has map[Right]bool) bool { return len(has) == 0 })
}

func changeRights[R kmsg.Response](t T, brokers Brokers, user string, change kmsg.Request, isDone func(has map[Right]bool) bool) {
	t.Helper()
	Retry(t, "the new rights of "+user, func() error {
		if _, err := Ask[R](brokers[0].Direct, change); err != nil {
			return err
		}
		for _, b := range brokers {
			if has, err := b.Direct.rightsOf(user); err != nil || !isDone(has) {
				return cmp.Or(err, fmt.Errorf("%s has %v", b, has))
			}
		}
		return nil
	})
}

func (a Address) rightsOf(user string) (map[Right]bool, error) {
	resp, err := Ask[*kmsg.DescribeACLsResponse](a, &kmsg.DescribeACLsRequest{
		Version: 1, ResourceType: kmsg.ACLResourceTypeAny, ResourcePatternType: kmsg.ACLResourcePatternTypeAny,
		Principal: new("User:" + user), Operation: kmsg.ACLOperationAny, PermissionType: kmsg.ACLPermissionTypeAny,
	})
	has := map[Right]bool{}
	for _, r := range resp.Resources {
		for _, acl := range r.ACLs {
			has[Right{r.ResourceType, r.ResourceName, acl.Operation}] = true
		}
	}
	return has, cmp.Or(err, kerr.ErrorForCode(resp.ErrorCode))
}
