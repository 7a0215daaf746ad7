package admin

import (
	"fmt"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/coordinator/upgrade"
	"github.com/kcoord/kcoord/metadataversion"
)

func downgradePlan(p *metadataversion.Plan, cluster *adminpb.UnchangedCluster) *adminpb.DowngradePlan {
	var text strings.Builder
	if cluster != nil {
		text.WriteString(cluster.GetNote() + "\n")
	}
	summary := text.String() + p.Summary()
	_, _ = p.WriteTo(&text) // writing to memory cannot fail
	out := &adminpb.DowngradePlan{
		From: p.From.String(), To: p.To.String(), Tolerates: p.To.Release.Tolerates(), Steps: p.Steps(),
		Records: p.Records, Rewritten: p.Rewritten, Deleted: p.Deleted, FatalClients: p.FatalClients, Text: text.String(),
		Losses: downgradeLosses(p.Losses, p.To), Ignored: downgradeLosses(p.Ignored, p.To), Features: featureChanges(p.From, p.To),
		DeletedConsumerGroups: p.DeletedConsumerGroups, Cluster: cluster, Summary: summary, Refusal: p.Refusal(),
	}
	for _, id := range p.ConsumerGroups {
		out.ConsumerGroups = append(out.ConsumerGroups, validUTF8(id))
	}
	for _, v := range p.Between {
		out.Between = append(out.Between, &adminpb.IncompatibleVersion{Version: v.String(), Why: v.WhyNotCompatible()})
	}
	for _, f := range p.Fatal {
		out.Fatal = append(out.Fatal, &adminpb.FatalClient{Entity: validUTF8(f.Entity), MemberId: validUTF8(f.Member), ProducerId: f.ProducerID, InTransaction: f.InTransaction})
	}
	return out
}

// featureChanges lists the features whose levels differ.
func featureChanges(from, to metadataversion.Target) (changes []*adminpb.FeatureChange) {
	for _, f := range metadataversion.Features() {
		if old, level := from.Levels[f], to.Levels[f]; old != level {
			changes = append(changes, &adminpb.FeatureChange{Feature: f.String(), From: int32(old), To: int32(level)})
		}
	}
	return changes
}

// validUTF8 replaces invalid bytes, which protobuf refuses. Names in Kafka's records can have any bytes.
func validUTF8(s string) string { return strings.ToValidUTF8(s, "\uFFFD") }

func downgradeLosses(losses []metadataversion.Loss, to metadataversion.Target) []*adminpb.DowngradeLoss {
	var all []*adminpb.DowngradeLoss
	for _, l := range losses {
		out := &adminpb.DowngradeLoss{
			Log: l.Log.String(), Type: l.TypeName(), What: strings.Join(l.What.Names(), ", "), Records: l.Records,
			Entities: int32(l.Entities), AtLeast: l.MoreEntities, Reason: validUTF8((&metadataversion.Reason{Loss: l, To: to}).Error()),
		}
		for _, t := range l.Top {
			out.Top = append(out.Top, &adminpb.EntityRecords{Entity: validUTF8(t.Entity), Records: t.Records})
		}
		for _, e := range l.Examples {
			out.Examples = append(out.Examples, &adminpb.LossExample{
				Entity: validUTF8(e.Entity), Partition: e.Shard, Key: validUTF8(e.Key), Version: int32(e.Version), Problem: validUTF8(e.Problem),
			})
		}
		all = append(all, out)
	}
	return all
}

// gRPC sends errors in headers, and some clients accept only 8 KB of headers. So the parts of an error have these
// limits in bytes.
const (
	maxDetails = 3500
	maxMessage = 700
	maxExample = 512
)

// refusedStatus returns the error for a downgrade that needs force. The error lists every loss, but leaves out
// examples and texts that do not fit.
func refusedStatus(p *metadataversion.Plan) error {
	detail := &adminpb.DowngradeRefused{From: p.From.String(), To: p.To.String(), Losses: downgradeLosses(p.Losses, p.To)}
	for _, v := range p.Between {
		detail.Between = append(detail.Between, &adminpb.IncompatibleVersion{Version: v.String()})
	}
	var reasons []string
	size := 0
	if groups := validUTF8(p.NameConsumerGroups(5)); groups != "" && len(groups) <= maxMessage {
		reasons, size = append(reasons, groups), len(groups)
	}
	more := len(detail.Losses)
	for _, l := range detail.Losses {
		l.Top, l.Examples = nil, l.Examples[:min(len(l.Examples), 1)]
		if proto.Size(l) > maxExample {
			l.Examples = nil
		}
		if size += len(l.Reason); size <= maxMessage {
			reasons, more = append(reasons, l.Reason), more-1
		}
	}
	if more > 0 {
		reasons = append(reasons, fmt.Sprintf("and %d more", more))
	}
	for _, shorten := range []func(*adminpb.DowngradeLoss){
		func(l *adminpb.DowngradeLoss) { l.Examples = nil },
		func(l *adminpb.DowngradeLoss) { l.Reason = "" },
	} {
		if proto.Size(detail) <= maxDetails {
			break
		}
		for _, l := range detail.Losses {
			shorten(l)
		}
	}
	message := p.Refusal()
	if p.Lossy() {
		message += ": " + strings.Join(reasons, "; ")
	}
	return withDetail(status.New(codes.FailedPrecondition, message+". To downgrade anyway, force it"), detail)
}

func rewriteStatus(s upgrade.RewriteStatus) *adminpb.Rewrite {
	return &adminpb.Rewrite{
		UnderWay: s.Running, From: s.From, To: s.To, Began: s.Began.UnixMilli(), Forced: s.Forced, Checkpoint: s.Checkpoint, Report: s.Report,
		ShardsDone: int32(len(s.Done)), Shards: int32(s.Shards), Rewritten: s.Rewritten, Deleted: s.Deleted, Lost: s.Lost,
		Waiting: int32(s.Waiting), Problem: s.Problem, Planned: s.Planned, CheckpointBytes: s.CheckpointBytes,
	}
}
