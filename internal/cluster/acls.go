package cluster

import (
	"crypto/rand"
	"errors"
	"fmt"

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
