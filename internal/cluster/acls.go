package cluster

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ErrHiddenACLs means that the broker has refused to list its ACLs. The error also wraps the broker's reason.
var ErrHiddenACLs = errors.New("the broker does not show its ACLs")

// ACLs are the ACLs of one name or prefix.
type ACLs = kmsg.DescribeACLsResponseResource

// ListACLs returns the ACLs of all resources of one type. It needs version 1 or later of DescribeAcls. If the broker has no
// authorizer, the error wraps kerr.SecurityDisabled.
func ListACLs(ask func(kmsg.Request) (kmsg.Response, error), version int16, of kmsg.ACLResourceType) ([]ACLs, error) {
	answer, err := ask(&kmsg.DescribeACLsRequest{
		Version: version, ResourceType: of, ResourcePatternType: kmsg.ACLResourcePatternTypeAny,
		Operation: kmsg.ACLOperationAny, PermissionType: kmsg.ACLPermissionTypeAny,
	})
	if err != nil {
		return nil, err
	}
	resp := answer.(*kmsg.DescribeACLsResponse)
	if resp.ErrorCode != 0 {
		return nil, fmt.Errorf("%w: %w", ErrHiddenACLs, kerr.ErrorForCode(resp.ErrorCode))
	}
	return resp.Resources, nil
}

// RandomName returns a random resource name, so that only a wildcard ACL matches it.
func RandomName() string { return rand.Text() + "-kcoord-check" }

// NameUnder returns a name to which the ACLs apply. For a prefix, the rest of the name is random.
func NameUnder(r ACLs) string {
	if r.ResourcePatternType == kmsg.ACLResourcePatternTypePrefixed {
		return r.ResourceName + RandomName()
	}
	return r.ResourceName
}

// TopicACLs returns the ACLs of all topics. A broker without an authorizer has none.
func TopicACLs(ctx context.Context, broker kmsg.Requestor) ([]ACLs, error) {
	acls, err := ListACLs(func(req kmsg.Request) (kmsg.Response, error) { return broker.Request(ctx, req) }, 1, kmsg.ACLResourceTypeTopic)
	if errors.Is(err, kerr.SecurityDisabled) || errors.Is(err, ErrUnsupported) {
		return nil, nil
	}
	return acls, err
}

// HiddenTopics tests each name and prefix in acls, and returns those that the broker does not let kcoord's account describe. The
// result is sorted, and a prefix ends with "*". Brokers can differ, because an ACL can name a host.
func HiddenTopics(ctx context.Context, broker kmsg.Requestor, acls []ACLs) (hidden []string, _ error) {
	const topicsAtOnce = 300 // a broker is slow with thousands of names that do not exist
	for some := range slices.Chunk(acls, topicsAtOnce) {
		req, shown := &kmsg.MetadataRequest{}, map[string]string{}
		for _, r := range some {
			name := NameUnder(r)
			req.Topics, shown[name] = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &name}), r.ResourceName
			if name != r.ResourceName {
				shown[name] += "*"
			}
		}
		resp, err := req.RequestWith(ctx, broker)
		if err != nil {
			return nil, err
		}
		for _, t := range resp.Topics {
			if t.ErrorCode == kerr.TopicAuthorizationFailed.Code {
				hidden = append(hidden, shown[textOf(t.Topic)])
			}
		}
	}
	slices.Sort(hidden)
	return hidden, nil
}
