package web

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/internal/text/shell"
	"github.com/kcoord/kcoord/internal/text/versionarg"
	"github.com/kcoord/kcoord/metadataversion"
)

// versionsView shows the finalized version, and what a downgrade would lose.
type versionsView struct {
	*view
	Versions *adminpb.DescribeVersionsResponse
	Releases []release // the older releases, the newest first
	To       string    // the target of the downgrade, as the visitor wrote it
	Invalid  string    // why To is not a valid version
	Plan     *planState
}

// release is a release of Kafka to which kcoord can downgrade.
type release struct {
	Name       string
	NeedsForce bool // the downgrade is incompatible, so it needs --force even if it loses no data
}

// RollbackCommand returns the command that reports whether the brokers can go back to Kafka 3.9.1. That command does not use the
// admin API, so it gets no flags for it.
func (s *versionsView) RollbackCommand() string {
	source := s.Node.GetUpstream()
	if s.Node.GetTakesPort() {
		source = s.Node.GetAdvertised()
	}
	return shell.Command("kcoord downgrade --to 3.9.1 --source %s", source)
}

func (p *Page) loadVersions(ctx context.Context, v *view) any {
	v.Title = "Versions"
	s := &versionsView{view: v, To: v.typed("to")}
	fetch(ctx, v, "the version", &s.Versions, v.api.DescribeVersions, &adminpb.DescribeVersionsRequest{})
	v.calls.Wait()
	current, err := metadataversion.Parse(s.Versions.GetMetadataVersion())
	if err != nil || v.Node.GetWatchesOnly() { // in watch-only mode, kcoord has no records of groups to downgrade
		return s
	}
	for version := range metadataversion.All() {
		if version < current && version.Release() != current.Release() {
			target, _ := metadataversion.ParseTarget(version.Release()) // parse the release as kcoord downgrade does
			s.Releases = append(s.Releases, release{version.Release(), len(metadataversion.IncompatibleBetween(current, target.Version)) > 0})
		}
	}
	s.Releases = slices.Compact(s.Releases)
	slices.Reverse(s.Releases)
	if s.To == "" {
		return s
	}
	_, err = metadataversion.ParseTarget(s.To)
	if err = cmp.Or(versionarg.Check(s.To), err); err != nil {
		s.Invalid, v.status = err.Error(), http.StatusBadRequest
		return s
	}
	// A new visit discards a finished plan. A request with the parameter reload is not a new visit: it comes from the link with
	// which a visitor without JavaScript follows the plan's progress.
	s.Plan = new(p.plans.get(ctx, v.api, planKey{s.To, s.Versions.GetEpoch()}, !v.isUpdate && v.Param("reload") == ""))
	return s
}

// IsPlanOld reports whether the plan began so long ago that the records may have changed a lot. A plan takes that long only if
// there are many records.
func (s *versionsView) IsPlanOld() bool { return s.Now.Sub(s.Plan.Began) >= time.Minute }

// IsAtTarget reports whether the plan has nothing left to do.
func (s *versionsView) IsAtTarget() bool {
	plan := s.Plan.Result
	return plan.GetFrom() == plan.GetTo() && len(plan.GetLosses())+len(plan.GetFeatures()) == 0 && plan.GetRewritten()+plan.GetDeleted() == 0
}

// UpgradeCommand returns the command that upgrades again, which is the cheapest way to undo the last downgrade. It returns ""
// while that downgrade runs, and if the version has changed since.
func (s *versionsView) UpgradeCommand() string {
	r := s.Versions.GetRewrite()
	if r.GetUnderWay() || r.GetFrom() == r.GetTo() || r.GetTo() != s.Versions.GetMetadataVersion() {
		return ""
	}
	return s.Command("kcoord upgrade --to %s", r.GetFrom())
}

// TiedBrokersWarning returns the warning that stopping kcoord also stops each broker that is tied to its sidecar. The page shows
// the warning next to its advice to stop kcoord.
func (*versionsView) TiedBrokersWarning() string { return cli.TiedBrokersWarning }

// RestoreCommand returns the command that brings back what the last downgrade has lost, or "" if it does not apply.
func (s *versionsView) RestoreCommand() string {
	r := s.Versions.GetRewrite()
	if s.UpgradeCommand() == "" || len(r.GetLost()) == 0 || r.GetCheckpoint() == "" {
		return ""
	}
	return text(shell.Command("kcoord downgrade restore %s", r.GetCheckpoint()))
}
