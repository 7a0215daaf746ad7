package admin

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/api/admin/internal/extras/lags"
	"github.com/kcoord/kcoord/api/admin/internal/inspect"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/internal/extras/lag"
	"github.com/kcoord/kcoord/internal/extras/lag/diagnosis"
)

// LagSource returns the source from which the lag of a node's groups is computed.
func LagSource(n *coordinator.Node, b *Broker) lag.Source { return lags.Source(n, b.logs) }

type lagService struct {
	adminpb.UnimplementedLagsServer
	lags *lags.Service
}

// ListGroupLag returns the lag of a group over time.
func (s *lagService) ListGroupLag(ctx context.Context, req *adminpb.ListGroupLagRequest) (*adminpb.ListGroupLagResponse, error) {
	chart, err := s.lags.Chart(ctx, req.GetGroup(), req.GetSinceMs(), req.GetUntilMs())
	if err != nil {
		return nil, err
	}
	resp := &adminpb.ListGroupLagResponse{HistoryOff: s.lags.Inspector.IsHistoryOff(), EndsUnknown: validText(chart.Unknown)}
	for _, p := range chart.Points {
		resp.Points = append(resp.Points, &adminpb.LagPoint{AtMs: p.At, Lag: p.Records, LagSeconds: p.Seconds})
	}
	return resp, nil
}

// SurveyGroups returns a page of groups, with totals and findings for all of them.
func (s *lagService) SurveyGroups(ctx context.Context, req *adminpb.SurveyGroupsRequest) (*adminpb.SurveyGroupsResponse, error) {
	v, err := s.lags.Survey(ctx, lags.Query{
		Sort: req.GetSort(), FindingsFirst: req.GetFindingsFirst(), Skip: int(req.GetSkip()), Limit: int(req.GetLimit()),
		State: req.GetState(), Owner: req.GetOwner(), Topic: req.GetTopic(), Search: req.GetSearch(), ReadersOf: req.GetTopics(),
		JoinsAccidents: req.GetJoinAccidents(),
	})
	if err != nil {
		return nil, err
	}
	resp := surveyMessage(v)
	resp.MirrorOff = !s.lags.Inspector.HasMirror()
	if snapshot := v.Snapshot; snapshot != nil {
		resp.LagAgeMs = time.Since(snapshot.Began).Milliseconds()
		resp.EndsUnknown = errorText(cmp.Or(snapshot.EndsUnknown, snapshot.BrokerEndsUnknown))
		resp.OffsetsUnknown = errorText(cmp.Or(snapshot.GroupsUnknown, snapshot.BrokerUnknown))
	}
	if v.AtBroker != nil {
		resp.BrokerUnknown = errorText(v.AtBroker.Err)
		resp.EndsUnknown = cmp.Or(resp.EndsUnknown, errorText(v.AtBroker.EndsUnknown()))
	}
	if inspect.IsWatching(v.Node) {
		resp.Sampled = errorText(v.Node.Watcher().Status().Sampled)
	}
	return resp, nil
}

func surveyMessage(v *lags.Survey) *adminpb.SurveyGroupsResponse {
	message := func(r *lags.Row) *adminpb.ListedGroup {
		m := listedGroup(&r.Listed)
		addVerdict(m, v.Verdict(&r.Listed))
		return m
	}
	worst := func(t *lags.Top) *adminpb.GroupFindings {
		all := &adminpb.GroupFindings{Count: t.Count}
		for _, r := range t.Sorted() {
			all.Worst = append(all.Worst, &adminpb.GroupFinding{Group: message(r), SinceMs: unlessZero(r.Since)})
		}
		return all
	}
	resp := &adminpb.SurveyGroupsResponse{
		Matches: v.Matches.Count, LagPending: v.Snapshot == nil, BrokerPending: v.AtBroker == nil,
		Attention: worst(&v.Attention), Stalled: worst(&v.Stalled), Growing: worst(&v.Growing), Rebalancing: worst(&v.Rebalancing),
		Unmirrored: worst(&v.Unmirrored), Lost: worst(&v.Lost), Unknown: worst(&v.Unknown), Readers: map[string]*adminpb.GroupFindings{},
		Totals: &adminpb.GroupTotals{
			Groups: v.Totals.Groups, BrokerGroups: v.Totals.AtBroker, GroupsWithMembers: v.Totals.WithMembers, GroupsWithLag: v.Totals.WithLag,
			LateGroups: v.Totals.Late, UnjudgedGroups: v.Totals.Unjudged, IgnoredGroups: v.Totals.Ignored, Members: v.Totals.Members, Lag: v.Totals.Lag,
		},
	}
	addSharedAccidents(resp, v)
	for topic, readers := range v.Readers {
		resp.Readers[topic] = worst(readers)
	}
	for _, r := range v.Page() {
		resp.Groups = append(resp.Groups, message(r))
	}
	for _, t := range v.TopicTotals() {
		resp.TopicTotals = append(resp.TopicTotals, &adminpb.TopicTotals{
			Topic: validText(t.Topic), Groups: t.Groups, Lag: t.Records(), LagSeconds: t.Seconds(), Partial: t.IsPartial,
		})
	}
	return resp
}

// addSharedAccidents adds the accidents that several groups share to the response, and removes the matching findings of the
// single groups.
func addSharedAccidents(resp *adminpb.SurveyGroupsResponse, v *lags.Survey) {
	const examples = 5
	for _, a := range v.SharedAccidents {
		resp.SharedAccidents = append(resp.SharedAccidents, &adminpb.SharedAccident{
			GroupCount: int32(len(a.Groups)), Groups: validTexts(a.Groups[:min(len(a.Groups), examples)]),
			Text: validText(a.Text), SinceMs: a.Since.UnixMilli(), Command: a.Command, DismissCommand: unlessZero(a.DismissCommand),
		})
	}
	for i, r := range v.Attention.Sorted() {
		g := resp.Attention.Worst[i].Group
		g.Findings = slices.DeleteFunc(g.Findings, func(f *adminpb.Finding) bool { return v.IsJoined(r.ID, diagnosis.Kind(f.GetKind())) })
	}
}

// addVerdict sets the lag and the findings of a group.
func addVerdict(m *adminpb.ListedGroup, v lags.Verdict) {
	g := &v.Lag
	if records, isKnown := g.Lag(); isKnown {
		m.Lag = new(records)
	}
	if change, isKnown := g.Change(); isKnown {
		m.LagChange = new(change)
	}
	m.LagSeconds, m.LostRecords = g.Seconds(), unlessZero(g.Lost())
	m.UnassignedRecords = unlessZero(g.Unassigned())
	m.UncommittedPartitions = int32(g.Uncommitted)
	m.UnknownPartitions = unlessZero(int32(g.BeyondEnd + g.WithoutEnd + g.WithoutAge))
	m.Findings = findingMessages(v.Findings())
	m.Ignored, m.CatchUpSeconds = unlessZero(v.Rule().IsIgnored), v.CatchUpSeconds()
}

func findingMessages(findings []lags.Finding) (all []*adminpb.Finding) {
	for _, f := range findings {
		all = append(all, &adminpb.Finding{
			Kind: string(f.Kind), Severe: f.Kind.IsSevere(), Text: validText(f.Text), Command: validText(f.Command), SinceMs: millis(f.Since),
			SkipCommand: unlessZero(validText(f.SkipCommand)), DismissCommand: unlessZero(validText(f.DismissCommand)),
		})
	}
	return all
}
