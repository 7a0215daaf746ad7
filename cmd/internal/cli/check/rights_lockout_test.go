package check

import (
	"errors"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/access/accesstest"
	"github.com/kcoord/kcoord/api/kafka/upstream"
)

func TestRuleOutLockOut(t *testing.T) {
	type config = kmsg.DescribeConfigsResponseResourceConfig
	unset, hidden, off := []config{{Name: "node.id"}}, []config{{Name: allowEveryone}}, []config{{Name: allowEveryone, Value: new("false")}}
	everywhere := []string{"allow User:a * read topic *", "allow User:a * read group *", "allow User:a * write transactionalid *", "allow User:a * alter cluster kafka-cluster"}
	for name, c := range map[string]struct {
		configs           []config // nil: the broker denies them
		acls              []string
		mayDoAll, isRisky bool
	}{
		"no such setting":           {unset, nil, true, false},
		"visibly off":               {off, nil, true, false},
		"hidden value":              {hidden, nil, true, true},
		"hidden settings":           {nil, nil, true, true},
		"a denial shows it is off":  {hidden, nil, false, false},
		"each resource has ACLs":    {hidden, everywhere, true, false},
		"the cluster has no ACLs":   {hidden, everywhere[:3], true, true},
		"only some topics have any": {hidden, append([]string{"allow User:a * read topic orders"}, everywhere[1:]...), true, true},
	} {
		b := upstream.Ask(func(req kmsg.Request) (kmsg.Response, error) {
			switch req := req.(type) {
			case *kmsg.DescribeConfigsRequest:
				own := kmsg.DescribeConfigsResponseResource{Configs: c.configs}
				if c.configs == nil {
					own.ErrorCode = kerr.ClusterAuthorizationFailed.Code
				}
				return &kmsg.DescribeConfigsResponse{Resources: []kmsg.DescribeConfigsResponseResource{{ErrorCode: kerr.InvalidRequest.Code}, own}}, nil
			case *kmsg.DescribeACLsRequest:
				isOther := func(r kmsg.DescribeACLsResponseResource) bool { return r.ResourceType != req.ResourceType }
				return &kmsg.DescribeACLsResponse{Resources: slices.DeleteFunc(accesstest.ACLs(c.acls...), isOther)}, nil
			}
			return accesstest.Allowing(func(string) bool { return c.mayDoAll }).Ask(req)
		})
		if err := RuleOutLockOut(b, []kmsg.MetadataResponseBroker{{NodeID: 1}, {NodeID: 2}}); errors.Is(err, ErrLockOut) != c.isRisky || !c.isRisky && err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}
