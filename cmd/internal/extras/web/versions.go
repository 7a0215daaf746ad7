package web

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/internal/shell"
	"github.com/kcoord/kcoord/internal/versionarg"
	"github.com/kcoord/kcoord/metadataversion"
)

// versionsView shows the finalized version, and what a downgrade would lose.
type versionsView struct {
	*view
	Versions *adminpb.DescribeVersionsResponse
	Releases []release // older ones, the newest first
	To       string    // as the visitor wrote it
	Invalid  string    // why To is no version
	Plan     *planState
}

// release is a release of Kafka to which kcoord can downgrade.
type release struct {
	Name       string
	NeedsForce bool // whatever the records are
}

// RollbackCommand returns the command for a report about the brokers. It does not use the admin API.
func (s *versionsView) RollbackCommand() string {
	return shell.Command("kcoord downgrade --to 3.9.1 --source %s", s.Node.GetUpstream())
}

func (p *Page) loadVersions(ctx context.Context, v *view) any {
	v.Title = "Versions"
	s := &versionsView{view: v, To: strings.TrimSpace(v.Param("to"))}
	fetch(ctx, v, "the version", &s.Versions, v.api.DescribeVersions, &adminpb.DescribeVersionsRequest{})
	v.calls.Wait()
	current, err := metadataversion.Parse(s.Versions.GetMetadataVersion())
	if err != nil || v.Node.GetWatchesOnly() { // a watch has no records of groups to downgrade
		return s
	}
	for version := range metadataversion.All() {
		if version < current && version.Release() != current.Release() {
			target, _ := metadataversion.ParseTarget(version.Release()) // as kcoord downgrade reads it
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
	// The link for a new plan has the time of the click, so that updates of the view do not start further plans.
	after, _ := strconv.ParseInt(v.Param("after"), 10, 64)
	if after > v.Now.UnixMilli() {
		after = 0
	}
	s.Plan = new(p.plans.get(ctx, v.api, planKey{s.To, s.Versions.GetEpoch()}, time.UnixMilli(after)))
	return s
}
