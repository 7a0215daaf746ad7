package groups

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/kcoord/kcoord/api/admin"
	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/internal/table"
)

type deleteCommand struct {
	Groups []string `arg:"" name:"group" help:"Group ids."`
	cli.ChangeFlags
}

// Run shows the groups and deletes them. With --yes it deletes the groups that can be deleted. Without --yes it deletes
// nothing if one of the groups cannot be deleted.
func (d *deleteCommand) Run(ctx context.Context, a *cli.AdminFlags) error {
	resp, err := d.describe(ctx, a)
	if err != nil {
		return err
	}
	t := table.New("GROUP", "STATE", ">OFFSETS")
	for _, g := range resp.GetGroups() {
		offsets := strconv.Itoa(len(g.GetOffsets()))
		if g.GetAtBroker() { // kcoord has not asked the broker
			offsets = "-"
		}
		t.Row(g.GetGroup(), formatState(g), offsets)
	}
	if err := a.Print(resp, t, ""); err != nil {
		return err
	}
	if !d.Yes {
		if err := checkDeletable(ctx, a, resp.GetGroups()); err != nil {
			return err
		}
	}
	if ok, err := d.Confirm(ctx, a, "delete "+table.Count(int64(len(d.Groups)), "group")); !ok {
		return err
	}
	return d.delete(ctx, a)
}

// groupsPerCall keeps a response below the admin API's limit, even if the groups fill a disk.
const groupsPerCall = 100

func (d *deleteCommand) describe(ctx context.Context, a *cli.AdminFlags) (*adminpb.DescribeGroupsResponse, error) {
	all := new(adminpb.DescribeGroupsResponse)
	for groups := range slices.Chunk(d.Groups, groupsPerCall) {
		var resp *adminpb.DescribeGroupsResponse
		err := a.CallAPI(ctx, func(ctx context.Context, api cli.API) (err error) {
			resp, err = api.DescribeGroups(ctx, &adminpb.DescribeGroupsRequest{Groups: groups, Offsets: true})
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
		var errs []error
		var deleted []string
		for _, g := range d.Groups {
			resp, err := cli.Call(ctx, api.DeleteGroup, &adminpb.DeleteGroupRequest{Group: g})
			cli.WarnOfMirror(g, resp.GetMirrorProblem())
			if err != nil {
				errs = append(errs, a.ConvertError(err))
			} else {
				deleted = append(deleted, table.Plain(g))
			}
			if status.Code(err) == codes.DeadlineExceeded {
				break
			}
		}
		switch {
		case errs == nil:
			return a.PrintNote("Deleted.")
		case deleted == nil:
			return cli.JoinErrors(errs)
		}
		return cli.JoinErrors(append(errs, a.PrintNote("Deleted: "+strings.Join(deleted, ", ")+".")))
	})
}

// checkDeletable returns an error that names the groups that cannot be deleted, or nil.
func checkDeletable(ctx context.Context, a *cli.AdminFlags, groups []*adminpb.DescribedGroup) error {
	var node *adminpb.DescribeNodeResponse
	if slices.ContainsFunc(groups, (*adminpb.DescribedGroup).GetAtBroker) {
		err := a.CallAPI(ctx, func(ctx context.Context, api cli.API) (err error) {
			node, err = api.DescribeNode(ctx, &adminpb.DescribeNodeRequest{})
			return err
		})
		if err != nil {
			return err
		}
	}
	var errs []error
	for _, g := range groups {
		if g.GetAtBroker() && node.GetWatchesOnly() {
			errs = append(errs, usererror.Errorf("the broker owns group %q: use Kafka's tool kafka-consumer-groups on it", g.GetGroup()))
			continue
		}
		if len(g.GetMembers()) > 0 {
			errs = append(errs, cli.Refuse(errors.New(admin.InUse(g.GetGroup(), g.GetState(), g.GetMembers()))))
		}
		errs = append(errs, groupError(g))
	}
	return cli.JoinErrors(errs)
}
