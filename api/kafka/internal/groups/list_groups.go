package groups

import (
	"math"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/access"
	"github.com/kcoord/kcoord/api/kafka/internal/call"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/model/entity"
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
	if !k.Conn.ListsBroker() {
		return nil
	}
	if resp, ok := k.Conn.AwaitResponse().(*kmsg.ListGroupsResponse); ok && resp.ErrorCode == 0 {
		resp.ErrorCode = call.AddBrokersNames(k, entity.Group, &resp.Groups,
			func() ([]kmsg.ListGroupsResponseGroup, int16, error) { return listAtBroker(k, req) },
			func(g *kmsg.ListGroupsResponseGroup) string { return g.Group })
	}
	return nil
}

// listAtBroker returns the broker's groups. A broker that knows no types has only classic groups.
func listAtBroker(k *call.Call, req *kmsg.ListGroupsRequest) ([]kmsg.ListGroupsResponseGroup, int16, error) {
	const classic = "classic"
	hasTypes := k.BrokerVersion() >= 5
	if !hasTypes && len(req.TypesFilter) > 0 && !slices.ContainsFunc(req.TypesFilter, func(t string) bool { return strings.EqualFold(t, classic) }) {
		return nil, 0, nil
	}
	resp, err := k.Forward(req)
	if err != nil {
		return nil, 0, err
	}
	out := resp.(*kmsg.ListGroupsResponse)
	for i := range out.Groups {
		if !hasTypes {
			out.Groups[i].GroupType = classic
		}
	}
	return out.Groups, out.ErrorCode, nil
}

func listGroupsResponse(unlisted func(string) bool) func(*call.Call, group.Response, error) kmsg.Response {
	return func(k *call.Call, resp group.Response, err error) kmsg.Response {
		out := kmsg.NewPtrListGroupsResponse()
		out.ErrorCode = call.Code(err)
		k.CountError(out.ErrorCode)
		if err != nil {
			return out
		}
		var shards [][]kmsg.ListGroupsResponseGroup
		for _, r := range resp.([]group.Response) {
			shards = append(shards, r.([]kmsg.ListGroupsResponseGroup))
		}
		out.Groups = slices.Concat(shards...)
		// A damaged log may contain a group id that is too long to encode. Leave it out, so that the response stays readable.
		out.Groups = slices.DeleteFunc(out.Groups, func(g kmsg.ListGroupsResponseGroup) bool { return len(g.Group) > math.MaxInt16 || unlisted(g.Group) })
		return out
	}
}
