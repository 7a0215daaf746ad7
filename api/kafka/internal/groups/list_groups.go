package groups

import (
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/access"
	"github.com/kcoord/kcoord/api/kafka/internal/call"
	"github.com/kcoord/kcoord/coordinator/group"
)

// listGroups handles ListGroups requests. They can filter by state since version 4 (KIP-518), and by type since version
// 5 (KIP-848).
func listGroups(k *call.Call, req *kmsg.ListGroupsRequest) error {
	list := group.List{States: req.StatesFilter, Types: req.TypesFilter}
	if !k.Conn.RelayToLeader(k, req) {
		k.Respond = listGroupsResponse(k.Conn.Unlisted())
		k.Conn.Groups().EachGroup(list, func(resps []group.Response, err error) { k.Complete(resps, err) })
	}
	call.FilterResponse(k, func(resp *kmsg.ListGroupsResponse) {
		if len(resp.Groups) > 0 && !k.May(access.ClusterDescribe, access.Cluster) {
			resp.Groups = call.OnlyAllowed(k, access.GroupDescribe, resp.Groups, func(g *kmsg.ListGroupsResponseGroup) string { return g.Group })
		}
	})
	return nil
}

func listGroupsResponse(unlisted func(string) bool) func(*call.Call, group.Response, error) kmsg.Response {
	return func(k *call.Call, resp group.Response, err error) kmsg.Response {
		out := kmsg.NewPtrListGroupsResponse()
		out.ErrorCode = call.Code(err)
		k.CountError(out.ErrorCode)
		if err != nil {
			return out
		}
		for _, r := range resp.([]group.Response) {
			out.Groups = append(out.Groups, r.([]kmsg.ListGroupsResponseGroup)...)
		}
		// A damaged log may contain a name that is too long. It must not make the response unreadable.
		out.Groups = slices.DeleteFunc(out.Groups, func(g kmsg.ListGroupsResponseGroup) bool { return len(g.Group) > math.MaxInt16 || unlisted(g.Group) })
		return out
	}
}
