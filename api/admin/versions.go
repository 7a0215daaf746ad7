package admin

import (
	"context"
	"errors"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/upgrade"
	"github.com/kcoord/kcoord/internal/model/features"
	"github.com/kcoord/kcoord/internal/panics"
	"github.com/kcoord/kcoord/internal/text/shell"
	"github.com/kcoord/kcoord/internal/text/table"
	"github.com/kcoord/kcoord/internal/text/versionarg"
	"github.com/kcoord/kcoord/metadataversion"
)

// Versions keeps the finalized version. It is an *upgrade.Versions.
type Versions interface {
	Finalized() upgrade.Finalized
	Change(ctx context.Context, c upgrade.Change) (*upgrade.Result, error)
	PlanDowngrade(ctx context.Context, to metadataversion.Target, progress func(upgrade.Progress)) (*metadataversion.Plan, error)
	RewriteStatus() upgrade.RewriteStatus
}

type versions struct {
	adminpb.UnimplementedVersionsServer
	versions         Versions
	clusterVersion   func() string            // may be nil
	featureNeeds     func() []features.Need   // may be nil
	refusedDowngrade func() *features.Refusal // may be nil
	node             func() *coordinator.Node // may return nil
	draining         <-chan struct{}
	watchesOnly      bool
}

var errNoRecords = status.Error(codes.FailedPrecondition,
	"kcoord watch coordinates nothing, so it has no records to upgrade or downgrade: to check a downgrade of Kafka, run kcoord downgrade with --source HOST:PORT")

// progressInterval is the time between two messages about progress.
const progressInterval = 200 * time.Millisecond

// DescribeVersions returns the finalized metadata.version. If a downgrade has rewritten the stored records or is rewriting them,
// it also returns the status of that rewrite.
func (v *versions) DescribeVersions(context.Context, *adminpb.DescribeVersionsRequest) (*adminpb.DescribeVersionsResponse, error) {
	f := v.versions.Finalized()
	resp := &adminpb.DescribeVersionsResponse{
		MetadataVersion: f.Version.String(), Level: int32(max(f.Version.Level(), 0)), Features: map[string]int32{}, Epoch: f.Epoch,
	}
	for _, feature := range metadataversion.Features() {
		resp.Features[feature.String()] = int32(f.Levels[feature])
	}
	if s := v.versions.RewriteStatus(); s.To != "" {
		resp.Rewrite = rewriteStatus(s)
	}
	if v.clusterVersion != nil {
		resp.ClusterMetadataVersion = new(v.clusterVersion())
	}
	if v.featureNeeds != nil {
		resp.ClusterFeatures = clusterFeatures(v.featureNeeds())
	}
	if v.refusedDowngrade != nil {
		resp.RefusedDowngrade = refusedDowngrade(v.refusedDowngrade())
	}
	if n := v.node(); n != nil {
		resp.Unserved = unservedClients(n, f.Version, resp.Rewrite)
	}
	return resp, nil
}

func refusedDowngrade(r *features.Refusal) *adminpb.RefusedDowngrade {
	const maxNames = 1000 // keeps the response small, because each status check also calls DescribeVersions
	if r == nil {
		return nil
	}
	out := &adminpb.RefusedDowngrade{AtMs: r.At.UnixMilli(), Request: validUTF8(r.Request)}
	for _, o := range r.Obstacles {
		out.Obstacles = append(out.Obstacles, &adminpb.DowngradeObstacle{
			AtBrokers: o.IsAtBrokers, Reason: validUTF8(o.Reason), Remedy: o.Remedy,
			Names: shortNames(o.Names[:min(len(o.Names), maxNames)]), HasMore: o.HasMore || len(o.Names) > maxNames,
		})
	}
	return out
}

// unservedClients lists the groups and transactional ids that the current version cannot serve, and recommends a version to
// upgrade to. It recommends the version from before the latest downgrade, if that is new enough.
func unservedClients(n *coordinator.Node, current metadataversion.Version, latest *adminpb.Rewrite) *adminpb.UnservedClients {
	groups, ids := n.Unserved()
	if len(groups)+len(ids) == 0 {
		return nil
	}
	to := max(current, metadataversion.GroupVersion.Since(1))
	if before, err := metadataversion.ParseTarget(latest.GetFrom()); err == nil && latest.GetTo() == current.String() {
		to = max(to, before.Version)
	}
	return &adminpb.UnservedClients{Groups: shortNames(groups), TransactionalIds: shortNames(ids), UpgradeTo: to.String()}
}

// shortNames shortens long names to keep a response small. A client can choose a name of up to 32 KB.
func shortNames(names []string) (all []string) {
	for _, name := range names {
		all = append(all, table.Fit(validUTF8(name), 249))
	}
	return all
}

func clusterFeatures(needs []features.Need) *adminpb.ClusterFeatures {
	if needs == nil {
		return nil
	}
	out := &adminpb.ClusterFeatures{}
	for _, need := range needs {
		if need.Affected == 0 {
			continue
		}
		low := &adminpb.LowFeature{Feature: need.Feature, Affected: int64(need.Affected), Text: validUTF8(need.Text), Command: need.Command}
		for _, name := range need.Names {
			low.Names = append(low.Names, validUTF8(name))
		}
		out.TooLow = append(out.TooLow, low)
	}
	return out
}

// parseTarget reads the version in a request.
func parseTarget(text string) (metadataversion.Target, error) {
	if err := versionarg.Check(text); err != nil {
		return metadataversion.Target{}, err
	}
	return metadataversion.ParseTarget(text)
}

// downgradeTarget returns the version and the features after a downgrade. Features above the defaults of that version
// are lowered to these defaults.
func (v *versions) downgradeTarget(to string) (metadataversion.Target, error) {
	if v.watchesOnly {
		return metadataversion.Target{}, errNoRecords
	}
	t, err := parseTarget(to)
	if err != nil {
		return t, status.Error(codes.InvalidArgument, err.Error())
	}
	now := v.versions.Finalized()
	if t.Version > now.Version {
		return t, status.Errorf(codes.InvalidArgument, "%s is higher than the finalized version %s: use %s", t.Version, now.Version, shell.Command("kcoord upgrade --to %s", t.Version))
	}
	return t.At(now.Levels.Lowered(t.Version)), nil
}

// PlanDowngrade sends the progress of the plan and then the plan.
func (v *versions) PlanDowngrade(req *adminpb.PlanDowngradeRequest, stream grpc.ServerStreamingServer[adminpb.PlanDowngradeResponse]) error {
	to, err := v.downgradeTarget(req.GetTo())
	if err != nil {
		return err
	}
	plan, err := v.versions.PlanDowngrade(stream.Context(), to, throttle(func(p *adminpb.PlanProgress) {
		// If Send fails, the stream's context ends, and this also ends PlanDowngrade.
		_ = stream.Send(&adminpb.PlanDowngradeResponse{Step: &adminpb.PlanDowngradeResponse_Progress{Progress: p}})
	}))
	if err != nil {
		return changeStatus(stream.Context(), err)
	}
	return stream.Send(&adminpb.PlanDowngradeResponse{Step: &adminpb.PlanDowngradeResponse_Plan{Plan: downgradePlan(plan, v.unchangedCluster())}})
}

// unchangedCluster returns the note that the Kafka cluster keeps its own metadata.version. It returns nil if the broker is
// embedded in kcoord.
func (v *versions) unchangedCluster() *adminpb.UnchangedCluster {
	if v.clusterVersion == nil {
		return nil
	}
	c := &adminpb.UnchangedCluster{MetadataVersion: v.clusterVersion(), Note: "This changes only kcoord's own records. "}
	if c.MetadataVersion == "" {
		c.Note += "The cluster keeps its metadata.version, which no broker has shown."
	} else {
		c.Note += "The cluster stays at metadata.version " + c.MetadataVersion + "."
	}
	return c
}

// throttle returns a function that sends the progress of a plan once per progressInterval, and at the end.
func throttle(send func(*adminpb.PlanProgress)) func(upgrade.Progress) {
	var last time.Time
	return func(p upgrade.Progress) {
		if now := time.Now(); now.Sub(last) >= progressInterval || p.Shards == p.Of {
			last = now
			_ = panics.Catch(func() { // after a panic, the work goes on without this message
				send(&adminpb.PlanProgress{ShardsDone: int32(p.Shards), Shards: int32(p.Of), Records: p.Records})
			})
		}
	}
}

// Downgrade lowers the metadata.version. It then streams the progress while kcoord rewrites the stored records in the older
// format.
func (v *versions) Downgrade(req *adminpb.DowngradeRequest, stream grpc.ServerStreamingServer[adminpb.DowngradeResponse]) error {
	to, err := v.downgradeTarget(req.GetTo())
	if err != nil {
		return err
	}
	res, err := v.versions.Change(stream.Context(), upgrade.Change{To: to, Force: req.GetForce(), By: auditCaller(stream.Context()), Progress: throttle(func(p *adminpb.PlanProgress) {
		_ = stream.Send(&adminpb.DowngradeResponse{Step: &adminpb.DowngradeResponse_Progress{Progress: p}})
	})})
	if err != nil {
		return changeStatus(stream.Context(), err)
	}
	started := &adminpb.DowngradeStarted{
		Checkpoint: res.Checkpoint, CheckpointBytes: res.CheckpointBytes, Report: res.Report, Unchanged: !res.Rewriting,
	}
	if err := stream.Send(&adminpb.DowngradeResponse{Step: &adminpb.DowngradeResponse_Started{Started: started}}); err != nil || started.Unchanged {
		return err
	}
	return v.sendRewrite(stream)
}

// sendRewrite sends the progress of rewriting the stored records after a downgrade, until that rewrite ends.
func (v *versions) sendRewrite(stream grpc.ServerStreamingServer[adminpb.DowngradeResponse]) error {
	tick := time.NewTicker(progressInterval)
	defer tick.Stop()
	for {
		s := v.versions.RewriteStatus()
		if err := stream.Send(&adminpb.DowngradeResponse{Step: &adminpb.DowngradeResponse_Rewrite{Rewrite: rewriteStatus(s)}}); err != nil || !s.Running {
			return err
		}
		select {
		case <-tick.C:
		case <-stream.Context().Done():
			return status.FromContextError(stream.Context().Err()).Err()
		case <-v.draining:
			return status.Error(codes.Unavailable, "kcoord is shutting down: the rewrite continues when it starts again")
		}
	}
}

// Upgrade raises the version, and raises the features to the defaults of that version.
func (v *versions) Upgrade(ctx context.Context, req *adminpb.UpgradeRequest) (*adminpb.UpgradeResponse, error) {
	if v.watchesOnly {
		return nil, errNoRecords
	}
	t, err := parseTarget(req.GetTo())
	if err != nil {
		return nil, status.Error(codes.InvalidArgument, err.Error())
	}
	now := v.versions.Finalized()
	if t.Version < now.Version {
		return nil, status.Errorf(codes.InvalidArgument, "%s is lower than the finalized version %s: use %s", t.Version, now.Version, shell.Command("kcoord downgrade --to %s", t.Version))
	}
	to := metadataversion.TargetOf(t.Version)
	for f := range to.Levels {
		to.Levels[f] = max(to.Levels[f], now.Levels[f])
	}
	res, err := v.versions.Change(ctx, upgrade.Change{To: to, DryRun: req.GetDryRun(), By: auditCaller(ctx)})
	if err != nil {
		return nil, changeStatus(ctx, err)
	}
	return &adminpb.UpgradeResponse{From: now.Version.String(), To: t.Version.String(), Features: featureChanges(res.From, res.To), Cluster: v.unchangedCluster()}, nil
}

// changeStatus converts an error of Versions.Change or Versions.PlanDowngrade to a gRPC status.
func changeStatus(ctx context.Context, err error) error {
	var lossy *upgrade.LossyError
	switch {
	case ctx.Err() != nil:
		return status.FromContextError(ctx.Err()).Err()
	case errors.As(err, &lossy):
		return refusedStatus(lossy.Plan)
	case errors.Is(err, upgrade.ErrRewriting), errors.Is(err, upgrade.ErrNoCheckpoint), errors.Is(err, upgrade.ErrUnsupported):
		return status.Error(codes.FailedPrecondition, err.Error())
	}
	return status.Error(codes.Internal, err.Error())
}
