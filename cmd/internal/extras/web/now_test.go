package web

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	pb "github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/health"
)

func attention(count int32, groups ...*pb.ListedGroup) *pb.GroupFindings {
	all := &pb.GroupFindings{Count: count}
	for _, g := range groups {
		all.Worst = append(all.Worst, &pb.GroupFinding{Group: g})
	}
	return all
}

func stuck() *pb.Finding {
	return &pb.Finding{Kind: "stuck", Severe: true, Text: "is stuck in orders-3.", SinceMs: new(ago(3 * time.Minute)), Command: "kcoord txns explain %2Dx --percent-encoded"}
}

func TestNowExplainsProblems(t *testing.T) {
	inBubble(t, func(h *harness) {
		h.get("/").expect(200, "Nothing needs attention", "This kcoord runs alone", "bootstrap.servers=secret-host:9092")
		sick := &pb.ListedGroup{
			Group: "billing", State: "Stable", Owner: "broker", Members: 2, Lag: new(int64(12345)), LagSeconds: new(130.0), LagChange: new(int64(40)),
			Findings: []*pb.Finding{stuck(), {Kind: "from-the-future", Text: "has a new problem."}},
		}
		healthy := &pb.ListedGroup{Group: "search", State: "Stable", Lag: new(int64(9)), LagChange: new(int64(3))}
		h.answers["SurveyGroups"] = with(&pb.SurveyGroupsResponse{
			Groups: []*pb.ListedGroup{sick, healthy}, Matches: 2, LagAgeMs: 25_000, Attention: attention(8, sick), Stalled: attention(1, healthy),
			Totals:      &pb.GroupTotals{Groups: 14, GroupsWithLag: 14, LateGroups: 1, Lag: 12354},
			TopicTotals: []*pb.TopicTotals{{Topic: "orders", Groups: 2, Lag: 1200, LagSeconds: new(130.0), Partial: true}, {Topic: "dark", Groups: 1, Partial: true}},
		})
		h.answers["ListOpenTransactions"] = openTransactions(&pb.ListOpenTransactionsResponse{
			Total: 1, Transactions: []*pb.DescribedTransaction{{TransactionalId: "quick", StartedMs: new(ago(time.Second))}},
			BrokerTotal: 6, BrokerTransactions: []*pb.DescribedTransaction{{TransactionalId: "slow", StartedMs: new(ago(time.Hour))}},
		})
		h.answers["DescribeQuorum"] = with(&pb.DescribeQuorumResponse{
			LeaderId: 1, LeaderEpoch: 4, Voters: []*pb.QuorumMember{{NodeId: 1, SilentMs: -1}, {NodeId: 2, SilentMs: 80}, {NodeId: 3, SilentMs: 9000}},
		})
		r := h.get("/")
		r.expect(200, "!Nothing needs attention",
			"Node 3 does not respond", "!Node 1 does not", "!Node 2 does not", "Node 1 leads in term 4",
			"Group billing is stuck in orders-3. Since Dec 31 23:57:00 UTC, 3 min ago. kcoord txns explain %2Dx --percent-encoded Copy",
			"Group billing has a new problem.", "leaves out 7 more groups", "!Group search",
			"Late groups 1 Total lag 12,354 Open transactions 7", "Transaction slow has been open for 1h00m", "!quick", "The lag is 25 s old",
			"billing Stable stuck from the future broker 2 12,345 2 min 10 s +40/min", "search Stable kcoord 0 9 – +3/min",
			"orders 2 1,200+ 2 min 10 s dark 1 – –")
		if strings.Count(r.html, `class="alarm"`) != 1 || !strings.Contains(r.html, `class="alarm">+40`) || strings.Contains(r.html, `good">Stable`) {
			h.t.Errorf("want only one red trend, and no green state: %s", r.html)
		}
	})
}

func TestNowIsOnlyCalmIfAllGroupsWereJudged(t *testing.T) {
	hidden := func(id, reason string) *pb.ListedGroup {
		return &pb.ListedGroup{Group: id, Findings: []*pb.Finding{{Kind: "not-judged", Text: reason}}}
	}
	none := attention(0)
	for _, c := range []struct {
		survey *pb.SurveyGroupsResponse
		want   []string
	}{
		{&pb.SurveyGroupsResponse{Attention: none, LagPending: true}, []string{"still computing", "Late groups – Total lag –"}},
		{&pb.SurveyGroupsResponse{Attention: none, BrokerPending: true}, []string{"the broker has not listed them yet", "Groups – With members –", "!no groups yet"}},
		{&pb.SurveyGroupsResponse{Attention: none, BrokerUnknown: "no broker", Totals: &pb.GroupTotals{Groups: 2}}, []string{"Unknown (the broker's groups): no broker.", "Groups 2+"}},
		{&pb.SurveyGroupsResponse{Attention: none, EndsUnknown: "no leader"}, []string{"Unknown (the lag of some groups): no leader.", "Total lag –"}},
		{
			&pb.SurveyGroupsResponse{Totals: &pb.GroupTotals{UnjudgedGroups: 30, LateGroups: 2}, Attention: attention(30, hidden("a", "is dark."), hidden("b", "is dark."), hidden("c", "is odd."))},
			[]string{"Group a is dark. Group b is dark. Group c is odd.", "leaves out 27 more groups", "Late groups 2+"},
		},
	} {
		inBubble(t, func(h *harness) {
			h.answers["SurveyGroups"] = with(c.survey)
			h.get("/").expect(200, append(c.want, "!Nothing needs attention")...)
			if filtered := h.get("/?state=Empty"); c.survey.Attention == nil {
				filtered.expect(200, "ignores the filters")
			} else {
				filtered.expect(200, "Needs attention", "!Group a is dark")
			}
		})
	}
}

func TestNowSaysWhatTheHistoryLacks(t *testing.T) {
	inBubble(t, func(h *harness) {
		h.answers["SurveyGroups"] = with(&pb.SurveyGroupsResponse{Attention: attention(0), Sampled: "no right to read"})
		h.answers["ListDeletedGroups"] = with(&pb.ListDeletedGroupsResponse{Warnings: []string{"sampled again: no right to read"}})
		h.get("/").expect(200, "Nothing needs attention", "is sampled, so it lacks changes between two polls: no right to read.", "!again")
		h.answers["ListDeletedGroups"] = with(&pb.ListDeletedGroupsResponse{Warnings: []string{"the first read is at 40 %"}})
		h.get("/").expect(200, "!Nothing needs attention", "The first read is at 40 %.", "!records no history")
		h.answers["ListDeletedGroups"] = with(&pb.ListDeletedGroupsResponse{HistoryOff: true})
		h.get("/").expect(200, "does not check for resets and repeated rebalances")
	})
}

func TestEstimatesAndIgnoredGroups(t *testing.T) {
	inBubble(t, func(h *harness) {
		h.answers["SurveyGroups"] = with(&pb.SurveyGroupsResponse{Attention: attention(0), Totals: &pb.GroupTotals{IgnoredGroups: 1}, Groups: []*pb.ListedGroup{
			{Group: "replay", LagChange: new(int64(-5)), CatchUpSeconds: new(250.0)}, {Group: "test", State: "Empty", Ignored: new(true)},
		}})
		h.get("/").expect(200, "Ignored groups 1", "kcoord ignores 1 group.", "catches up in about 4 minutes", "test Empty ignored")
		h.answers["DescribeGroups"] = described(&pb.DescribedGroup{State: "Stable", CatchUpSeconds: new(10_000.0)})
		h.get("/group?id=replay").expect(200, "will have caught up in about 3 hours.")
	})
}

func TestNowFilters(t *testing.T) {
	inBubble(t, func(h *harness) {
		h.answers["SurveyGroups"] = func(_ context.Context, req any) (proto.Message, error) {
			r := req.(*pb.SurveyGroupsRequest)
			return &pb.SurveyGroupsResponse{
				Attention: attention(0), Matches: 30, Totals: &pb.GroupTotals{Groups: 99}, Groups: []*pb.ListedGroup{{Group: fmt.Sprintf("[%s,%s,%s]", r.State, r.Owner, r.Topic)}},
			}, nil
		}
		h.get("/?state=nonsense&owner=nobody").expect(200, "[,,]", "!Show all")
		r := h.get("/?state=empty&owner=broker&topic=+orders")
		r.expect(200, "[Empty,broker,orders]", "30 of 99 groups. Show all")
		for _, want := range []string{"<option selected>Empty", "<option selected>broker", `value="orders"`, `href="?owner=broker&amp;page=2&amp;state=empty`} {
			if !strings.Contains(r.html, want) {
				h.t.Errorf("want %s in %s", want, r.html)
			}
		}
	})
}

func TestWatchOffersOnlyWhatItHas(t *testing.T) {
	inBubble(t, func(h *harness) {
		h.watchesOnly = true
		h.answers["PlanDowngrade"] = never
		h.answers["DescribeVersions"] = with(&pb.DescribeVersionsResponse{MetadataVersion: "4.0-IV0"})
		h.answers["DescribeGroups"] = described(&pb.DescribedGroup{State: "Stable", AtBroker: true})
		for path, want := range map[string]string{
			"/": "The broker has no groups.", "/group?id=a": "Over time", "/transactions": "No transaction is open", "/versions?to=3.0": "This kcoord only watches.",
		} {
			h.get(path).expect(200, want, "!take", "!secret-host", "!bootstrap", "!Quorum", "!Owner", "!owner", "!fenced", "!metadata.version", "!downgrade --to 3.0")
		}
	})
}

func TestNowFoldsManyFindings(t *testing.T) {
	inBubble(t, func(h *harness) {
		var groups []*pb.ListedGroup
		for i := range 20 {
			groups = append(groups, &pb.ListedGroup{Group: fmt.Sprint("g", i), Findings: []*pb.Finding{{Kind: "reset", Text: "was reset."}}})
		}
		h.answers["SurveyGroups"] = with(&pb.SurveyGroupsResponse{Attention: attention(511, groups...), EndsUnknown: "no leader"})
		r := h.get("/")
		r.expect(200, "Group g2 was reset. 17 more findings Group g3 was reset.", "Group g19 was reset.")
		if _, after, _ := strings.Cut(r.html, "</details>"); !strings.Contains(after, "no leader") || !strings.Contains(after, "491 more groups") {
			h.t.Errorf("the fold hides what is unknown: %s", r.html)
		}
	})
}

func TestFindingsFollowTheFilters(t *testing.T) {
	inBubble(t, func(h *harness) {
		other := &pb.ListedGroup{Group: "other", Findings: []*pb.Finding{stuck()}}
		survey := &pb.SurveyGroupsResponse{Attention: attention(30, other), Groups: []*pb.ListedGroup{
			{Group: "mild", Findings: []*pb.Finding{{Text: "is slow."}}}, {Group: "healthy"}, {Group: "severe", Findings: []*pb.Finding{stuck()}},
		}}
		h.answers["SurveyGroups"] = with(survey)
		for _, query := range []string{"q=e", "state=Stable", "owner=broker", "topic=orders"} {
			h.get("/?"+query).expect(200, "Needs attention Group severe is stuck", "Group mild is slow.", "leaves out 28 other groups", "!Group other")
		}
		survey.Groups = nil
		h.get("/?q=none").expect(200, "leaves out 30 other groups", "!Nothing needs attention")
	})
}

func TestNowSaysThatTheBrokerIsDown(t *testing.T) {
	inBubble(t, func(h *harness) {
		h.brokerError = "the broker does not respond"
		h.answers["SurveyGroups"] = with(&pb.SurveyGroupsResponse{Attention: attention(0), LagPending: true, BrokerPending: true})
		h.get("/").expect(200, "This node has no broker: the broker does not respond.", "the broker's groups, the broker's transactional ids, findings", "!still", "!yet")
	})
}

func TestNowCountsGroupsWithStaleMembersAsRefused(t *testing.T) {
	inBubble(t, func(h *harness) {
		h.answers["ListMemberChecks"] = with(&pb.ListMemberChecksResponse{StaleMembers: []*pb.MemberCheck{{Group: "g", Outcome: "stale member", Refusals: 1}}})
		h.get("/").expect(200, "Refused groups 1 ")
		h.get("/transactions").expect(200, "g stale member 1 refusal")
	})
}

func TestNowShowsTheClientsWay(t *testing.T) {
	inBubble(t, func(h *harness) {
		h.condition = &pb.NodeCondition{NotVerified: []string{"The way to <b> is not verified"}}
		h.get("/").expect(200, "Nothing needs attention", "The way to <b> is not verified.")
		h.condition, h.health = &pb.NodeCondition{PathFaults: []*pb.PathFault{{Text: "Clients bypass <i>"}}}, "the disk is full"
		r := h.get("/")
		r.expect(200, "!Nothing needs attention", "Clients bypass <i>. kcoord check --config a.yaml Copy", "says: the disk is full")
		if strings.Contains(r.html, `id="health"`) {
			h.t.Errorf("the disk is reported twice: %s", r.text())
		}
	})
}

func TestViewShowsOneMoment(t *testing.T) {
	inBubble(t, func(h *harness) {
		var calls atomic.Int32
		h.health = health.NoLeader
		h.answers["DescribeQuorum"] = func(context.Context, any) (proto.Message, error) { // each call sees a later election
			return &pb.DescribeQuorumResponse{LeaderId: []int32{-1, 1}[min(calls.Add(1)-1, 1)]}, nil
		}
		h.get("/").expect(200, "The quorum has no leader", "There is no leader.", "!leads", "as node 2 sees it")

		h.answers["DescribeVersions"] = func(context.Context, any) (proto.Message, error) { // the call outlasts the election
			h.health = ""
			return &pb.DescribeVersionsResponse{}, nil
		}
		h.get("/versions").expect(200, "!cannot reach a leader", "as node 2 sees it")
	})
}
