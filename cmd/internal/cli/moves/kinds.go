package moves

import (
	"context"
	"slices"

	"strconv"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
)

// Groups is the Kind of kcoord groups.
type Groups struct{ force bool }

func (Groups) noun() string { return "group" }

func (Groups) setting() string { return "broker.groups" }

func (Groups) list(ctx context.Context, api cli.API, pattern string, _ func(string)) (names []string, brokerUnknown string, err error) {
	resp, err := api.ListGroups(ctx, &adminpb.ListGroupsRequest{Pattern: pattern, Broker: true})
	for _, g := range slices.Concat(resp.GetGroups(), resp.GetBrokerGroups()) {
		names = append(names, g.GetGroup())
	}
	if err != nil {
		return nil, "", err
	}
	refused, err := cli.RefusedGroups(ctx, api)
	names = slices.Concat(names, resp.GetDeletedGroups(), refused)
	slices.Sort(names)
	return slices.Compact(names), resp.GetBrokerUnknown(), err
}

func (g Groups) request(to string, names []string) *adminpb.MovesRequest {
	return &adminpb.MovesRequest{To: to, Groups: names, Force: g.force}
}

func (Groups) requestNew(to string) *adminpb.MovesRequest {
	return &adminpb.MovesRequest{To: to, NewGroups: true}
}

func (Groups) columns() []string { return []string{"GROUP", "STATE", ">MEMBERS", ">OFFSETS", "TYPE"} }

func (Groups) row(r *adminpb.MoveReport) []string {
	if r.GetState() == "" { // the group was not read, so its counts are unknown
		return []string{r.GetName(), "", "", "", r.GetType()}
	}
	return []string{r.GetName(), r.GetState(), strconv.Itoa(int(r.GetMembers())), strconv.Itoa(int(r.GetOffsets())), r.GetType()}
}

// Txns is the Kind of kcoord txns.
type Txns struct{ now bool }

func (Txns) noun() string { return "transactional id" }

func (Txns) setting() string { return "broker.transactional.ids" }

func (Txns) list(ctx context.Context, api cli.API, pattern string, warn func(string)) (names []string, brokerUnknown string, err error) {
	resp, err := cli.Call(ctx, api.ListTransactions, &adminpb.ListTransactionsRequest{Pattern: pattern, Broker: true})
	for _, x := range slices.Concat(resp.GetTransactions(), resp.GetBrokerTransactions()) {
		names = append(names, x.GetTransactionalId())
	}
	// The broker hides the transactional ids that kcoord's account may not describe. kcoord can still move the visible ids, so
	// only warn of the hidden ones.
	if reason := resp.GetBrokerUnknown(); cli.IsHidden(reason) {
		warn("the list of the broker's transactional ids may be incomplete: " + reason)
		return names, "", err
	}
	return names, resp.GetBrokerUnknown(), err
}

func (t Txns) request(to string, names []string) *adminpb.MovesRequest {
	return &adminpb.MovesRequest{To: to, TransactionalIds: names, Now: t.now}
}

func (Txns) requestNew(to string) *adminpb.MovesRequest {
	return &adminpb.MovesRequest{To: to, NewTransactionalIds: true}
}

func (Txns) columns() []string { return []string{"TRANSACTIONAL-ID", "STATE"} }

func (Txns) row(r *adminpb.MoveReport) []string { return []string{r.GetName(), r.GetState()} }
