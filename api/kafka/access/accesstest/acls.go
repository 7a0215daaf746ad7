package accesstest

import (
	"errors"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// ACLs parses lines such as "deny User:bob 10.0.0.7 read topic orders". A name such as "orders*" is a prefix.
func ACLs(lines ...string) (all []kmsg.DescribeACLsResponseResource) {
	for _, line := range lines {
		words := strings.Fields(line)
		permission, permissionErr := kmsg.ParseACLPermissionType(words[0])
		operation, operationErr := kmsg.ParseACLOperation(words[3])
		resource, resourceErr := kmsg.ParseACLResourceType(words[4])
		if err := errors.Join(permissionErr, operationErr, resourceErr); err != nil {
			panic(err)
		}
		r := kmsg.DescribeACLsResponseResource{ResourceType: resource, ResourceName: words[5], ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral}
		if prefix, isPrefix := strings.CutSuffix(words[5], "*"); isPrefix && prefix != "" {
			r.ResourceName, r.ResourcePatternType = prefix, kmsg.ACLResourcePatternTypePrefixed
		}
		r.ACLs = []kmsg.DescribeACLsResponseResourceACL{{Principal: words[1], Host: words[2], Operation: operation, PermissionType: permission}}
		all = append(all, r)
	}
	return all
}
