package groups

import (
	"context"
	"slices"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/cmd/internal/cli/moves"
	"github.com/kcoord/kcoord/internal/text/table"
)

type resumeCommand struct{ moves.Flags }

// Run shows the matching groups whose clients have bypassed kcoord. Then it lets kcoord resume the mirror for these groups, which
// overwrites their offsets at the broker with kcoord's. If mirroring is turned off, kcoord cannot detect a bypass, so Run selects
// all matching groups.
func (r *resumeCommand) Run(ctx context.Context, a *cli.AdminFlags) error {
	selector, err := cli.NewSelector(r.Patterns)
	if err != nil {
		return err
	}
	var resp *adminpb.ListGroupsResponse
	err = a.StreamAPI(ctx, func(ctx context.Context, api cli.API) (err error) {
		resp, err = api.ListGroups(ctx, &adminpb.ListGroupsRequest{Pattern: selector.ListPattern()})
		return err
	})
	if err != nil {
		return err
	}
	var listed []string
	for _, g := range resp.GetGroups() {
		listed = append(listed, g.GetGroup())
	}
	if _, err := selector.Select("group of kcoord", listed); err != nil {
		return err
	}
	resp.Groups = slices.DeleteFunc(resp.Groups, func(g *adminpb.ListedGroup) bool {
		return !selector.Matches(g.GetGroup()) || g.GetBypass() == "" && !resp.GetMirrorOff()
	})
	t := table.New("GROUP", "BYPASS")
	for _, g := range resp.GetGroups() {
		t.Row(g.GetGroup(), cli.Advice(g.GetMirrorProblem()))
	}
	if err := a.Print(resp, t, "None of these groups is bypassed."); err != nil || t.Len() == 0 {
		return err
	}
	if ok, err := r.Confirm(ctx, a, "overwrite the broker's offsets of "+table.Count(int64(t.Len()), "group")); !ok {
		return err
	}
	var errs []error
	for _, g := range resp.GetGroups() {
		err := a.CallAPI(ctx, func(ctx context.Context, api cli.API) error {
			_, err := api.ResumeMirror(ctx, &adminpb.ResumeMirrorRequest{Group: g.GetGroup()})
			return err
		})
		if err != nil {
			errs = append(errs, err)
		}
	}
	return cli.JoinErrors(append(errs, a.PrintNote("Resumed the mirror of "+table.Count(int64(t.Len()-len(errs)), "group")+".")))
}
