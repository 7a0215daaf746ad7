package versions

import (
	"context"
	"fmt"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/internal/text/shell"
	"github.com/kcoord/kcoord/metadataversion"
)

// UpgradeCommand is kcoord upgrade.
type UpgradeCommand struct {
	cli.AdminFlags
	cli.ChangeFlags

	To string `required:"" placeholder:"VERSION" help:"New metadata.version: a name (4.4-IV2), a release (4.4) or a feature level (33)."`
}

// Run prints the plan of an upgrade and makes the upgrade.
func (u *UpgradeCommand) Run(ctx context.Context) error {
	plan, err := u.upgrade(ctx, true)
	if err != nil {
		return err
	}
	if u.IsData() {
		if err := u.PrintData(plan); err != nil {
			return err
		}
	}
	if plan.GetCluster() != nil {
		if err := u.PrintNote(cli.WrapText(plan.GetCluster().GetNote(), 80)); err != nil {
			return err
		}
	}
	if plan.GetFrom() == plan.GetTo() && len(plan.GetFeatures()) == 0 {
		return u.PrintNote(fmt.Sprintf("kcoord is already at %s: nothing was changed.", plan.GetTo()))
	}
	if err := u.printUpgradePlan(plan); err != nil {
		return err
	}
	if ok, err := u.Confirm(ctx, &u.AdminFlags, "upgrade to "+plan.GetTo()); !ok {
		return err
	}
	if _, err := u.upgrade(ctx, false); err != nil {
		return err
	}
	return u.PrintNote(fmt.Sprintf("Upgraded from %s to %s.", plan.GetFrom(), plan.GetTo()))
}

func (u *UpgradeCommand) upgrade(ctx context.Context, dryRun bool) (resp *adminpb.UpgradeResponse, err error) {
	err = u.CallAPI(ctx, func(ctx context.Context, api cli.API) (err error) {
		resp, err = api.Upgrade(ctx, &adminpb.UpgradeRequest{To: u.To, DryRun: dryRun})
		return err
	})
	return resp, err
}

func (u *UpgradeCommand) printUpgradePlan(plan *adminpb.UpgradeResponse) error {
	text := fmt.Sprintf("From %s to %s:\n", plan.GetFrom(), plan.GetTo())
	for _, f := range plan.GetFeatures() {
		text += fmt.Sprintf("  %s goes from %d to %d\n", f.GetFeature(), f.GetFrom(), f.GetTo())
	}
	return u.PrintNote(text + "Stored records do not change. Older releases of Kafka may not read new ones.\n" + undoOf(plan))
}

// undoOf returns a text that tells the user how to undo an upgrade, and which features would stay raised. A downgrade lowers each
// feature only to its default level in the target version.
func undoOf(plan *adminpb.UpgradeResponse) string {
	if plan.GetFrom() == plan.GetTo() {
		return "This upgrade only raises features, so kcoord downgrade cannot undo it."
	}
	undo := "To undo the upgrade, run " + shell.Command("kcoord downgrade --to %s", plan.GetFrom())
	from, err := metadataversion.ParseTarget(plan.GetFrom())
	to, toErr := metadataversion.Parse(plan.GetTo())
	if err != nil || toErr != nil { // the server is newer than this command
		return undo
	}
	if metadataversion.IncompatibleBetween(to, from.Version) != nil {
		undo += "\n  That is not backward compatible, so read its plan, and then add --force."
	}
	for _, change := range plan.GetFeatures() {
		f, isKnown := metadataversion.FeatureByName(change.GetFeature())
		if isKnown && int32(from.Levels[f]) > change.GetFrom() {
			undo += fmt.Sprintf("\n  That leaves %s at %d.", f, from.Levels[f])
		}
	}
	return undo
}
