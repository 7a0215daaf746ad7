package embedded

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// reportNoAuthorizer answers DescribeAcls like a Kafka without an authorizer. kfake would list ACLs that it ignores.
func (b *Broker) reportNoAuthorizer() {
	b.cluster.ControlKey(int16(kmsg.DescribeACLs), func(req kmsg.Request) (kmsg.Response, error, bool) {
		b.cluster.KeepControl()
		resp := req.ResponseKind().(*kmsg.DescribeACLsResponse)
		resp.ErrorCode, resp.ErrorMessage = kerr.SecurityDisabled.Code, new("The broker of kcoord dev has no authorizer.")
		return resp, nil, true
	})
}
