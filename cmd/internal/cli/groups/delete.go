package groups

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/kcoord/kcoord/api/admin"
	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/internal/text/table"
)

type deleteCommand struct {
	Groups []string `arg:"" optional:"" name:"group" help:"Group ids."`
	cli.PatternFlag
	cli.ChangeFlags
}

// Run shows the groups and deletes them. With --yes it deletes the groups that can be deleted. Without --yes it deletes
// nothing if one of the groups cannot be deleted.
func (d *deleteCommand) Run(ctx context.Context, a *cli.AdminFlags) error {
	if (len(d.Groups) == 0) == (len(d.Pattern) == 0) {
		return usererror.Errorf("either name the groups, or select them with --pattern")
	}
	if len(d.Pattern) > 0 {
		if err := a.StreamAPI(ctx, d.selectGroups); err != nil {
			return err
		}
	}
	resp, err := d.describe(ctx, a)
	if err != nil {
		return err
	}
	t := table.New("GROUP", "STATE", ">OFFSETS")
	for _, g := range resp.GetGroups() {
		offsets := strconv.Itoa(len(g.GetOffsets()))
		if g.GetAtBroker() && g.GetErrorCode() != 0 {
			offsets = "-"
		}
		t.Row(g.GetGroup(), cli.Advice(formatState(g)), offsets)
	}
	if err := a.Print(resp, t, ""); err != nil {
		return err
	}
	if err := warnOfHistory(ctx, a, resp.GetGroups()); err != nil {
		return err
	}
	if !d.Yes {
		if err := checkDeletable(resp.GetGroups()); err != nil {
			return err
		}
	}
	if ok, err := d.Confirm(ctx, a, "delete "+table.Count(int64(len(d.Groups)), "group")); !ok {
		return err
	}
	return d.delete(ctx, a)
}

// selectGroups sets Groups to the groups that match a pattern, whether kcoord or the broker owns them.
func (d *deleteCommand) selectGroups(ctx context.Context, api cli.API) error {
	resp, err := api.ListMatching(ctx, &adminpb.ListGroupsRequest{Broker: true}, d.Pattern)
	if err != nil {
		return err
	}
	if reason := resp.GetBrokerUnknown(); reason != "" {
		return fmt.Errorf("nothing was deleted, because the list of the broker's groups may be incomplete; try again, or name the groups: %s", reason)
	}
	d.Groups = cli.GroupIDs(slices.Concat(resp.GetGroups(), resp.GetBrokerGroups()))
	slices.Sort(d.Groups)
	d.Groups = slices.Compact(d.Groups)
	return nil
}

// warnOfHistory warns if kcoord's history of the broker's groups may be incomplete, because restoring a deleted group depends on
// that history.
func warnOfHistory(ctx context.Context, a *cli.AdminFlags, groups []*adminpb.DescribedGroup) error {
	i := slices.IndexFunc(groups, func(g *adminpb.DescribedGroup) bool { return g.GetAtBroker() && g.GetErrorCode() == 0 })
	if i < 0 {
		return nil
	}
	return a.CallAPI(ctx, func(ctx context.Context, api cli.API) error {
		resp, err := api.ListGroupEvents(ctx, &adminpb.ListGroupEventsRequest{Group: groups[i].GetGroup(), Kinds: []string{"progress"}, Limit: 1})
		if isExact := err == nil && len(resp.GetWarnings()) == 0; !isExact { // after an error, only warn: the request that deletes the groups makes its own checks
			cli.PrintWarnings([]string{"a restore may be incomplete: while kcoord polls the groups, it overlooks topics that the broker hides by other rules than ACLs, such as an IAM policy"})
		}
		return nil
	})
}

// groupsPerCall limits the groups in one call. It keeps each response below the admin API's size limit, however many groups the
// command selects.
const groupsPerCall = 100

func (d *deleteCommand) describe(ctx context.Context, a *cli.AdminFlags) (*adminpb.DescribeGroupsResponse, error) {
	all := new(adminpb.DescribeGroupsResponse)
	for groups := range slices.Chunk(d.Groups, groupsPerCall) {
		var resp *adminpb.DescribeGroupsResponse
		err := a.CallAPI(ctx, func(ctx context.Context, api cli.API) (err error) {
			resp, err = api.DescribeGroups(ctx, &adminpb.DescribeGroupsRequest{Groups: groups, Offsets: true, Broker: true})
			if slices.ContainsFunc(resp.GetGroups(), isMissing) { // ask again with findings: kcoord may have a record of refused commits even for a missing group, and a deletion clears it
				resp, err = api.DescribeGroups(ctx, &adminpb.DescribeGroupsRequest{Groups: groups, Offsets: true, Broker: true, Findings: true})
			}
			return err
		})
		if err != nil {
			return nil, err
		}
		proto.Merge(all, resp)
	}
	return all, nil
}

// delete deletes each group that can be deleted.
func (d *deleteCommand) delete(ctx context.Context, a *cli.AdminFlags) error {
	return a.StreamAPI(ctx, func(ctx context.Context, api cli.API) error {
		command := cli.NewCommand(len(d.Groups))
		var requests []*adminpb.DeleteGroupRequest
		for _, id := range d.Groups {
			requests = append(requests, &adminpb.DeleteGroupRequest{Group: id, Broker: true, Command: command})
		}
		var errs []error
		var deleted []string
		stopped := cli.ChangeEach(ctx, "deleting groups", requests, func(ctx context.Context, req *adminpb.DeleteGroupRequest) (string, error) {
			resp, err := cli.Call(ctx, api.DeleteGroup, req)
			return resp.GetMirrorProblem(), err
		}, func(req *adminpb.DeleteGroupRequest, err error) {
			if err != nil {
				errs = append(errs, a.ConvertError(err))
			} else {
				deleted = append(deleted, table.Plain(req.GetGroup()))
			}
		})
		err := cli.JoinMany(errs, "have failed")
		if untried := len(requests) - len(errs) - len(deleted); untried > 0 {
			err = fmt.Errorf("deleted %d of %d groups, and did not try %d: %w", len(deleted), len(requests), untried, a.ConvertError(stopped))
		}
		switch {
		case err == nil:
			return a.PrintNote("Deleted.")
		case deleted == nil:
			return err
		}
		return cmp.Or(a.PrintNote("Deleted: "+strings.Join(deleted, ", ")+"."), err)
	})
}

// checkDeletable returns an error if some groups cannot be deleted.
func checkDeletable(groups []*adminpb.DescribedGroup) error {
	var errs []error
	for _, g := range groups {
		switch {
		case g.GetAtBroker() && g.GetType() == "share":
			errs = append(errs, cli.Refuse(fmt.Errorf("group %q is a share group, which kcoord cannot restore: use kafka-share-groups", g.GetGroup())))
		case len(g.GetMembers()) > 0:
			errs = append(errs, cli.Refuse(errors.New(admin.InUse(g.GetGroup(), g.GetState(), g.GetMembers()))))
		case !hasOnlyRefusals(g):
			errs = append(errs, groupError(g))
		}
	}
	return cli.JoinMany(errs, "cannot be deleted")
}
