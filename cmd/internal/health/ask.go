package health

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	grpcstatus "google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin"
	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/internal/wait"
)

const (
	// partTimeout limits the calls that collect the parts of the status. It is longer than kcoord's own waits for a leader or a
	// broker, so that kcoord has time to answer with the cause of a failure.
	partTimeout = 8 * time.Second
	// surveyInterval is the shortest pause between two calls of SurveyGroups while kcoord computes the lag.
	surveyInterval = 200 * time.Millisecond
	// freshPatience is how long Reader.Read waits for new findings if the available findings were computed before the call began.
	// It is also how long Read waits for a running search for hanging transactions.
	freshPatience = time.Second
	// restartPatience is how long a Reader waits for complete findings. They may be incomplete for a moment, because a broker's
	// partitions are unreachable while the broker or its sidecar restarts.
	restartPatience = 3 * time.Second
	// nodeTimeout limits a call to another node of the quorum. It is longer than that node's own wait for its broker.
	nodeTimeout = 4 * time.Second
)

// answer is the result of a call. Both fields are nil if the call was not needed.
type answer[T any] struct {
	resp *T
	err  error
}

func (a *answer[T]) set(resp *T, err error) { a.resp, a.err = resp, err }

// failure returns why the call has failed, or "".
func (a *answer[T]) failure() string {
	s := grpcstatus.Convert(a.err)
	switch {
	case admin.IsLeaderChange(a.err):
		return "no leader of the quorum has answered"
	case admin.IsOldLeader(a.err):
		return "the quorum's leader runs an older release of kcoord"
	case s.Code() == codes.DeadlineExceeded:
		return fmt.Sprintf("kcoord has not answered within %s", partTimeout)
	}
	return s.Message()
}

// answers has the results of all calls.
type answers struct {
	skipsLists      bool
	node            *adminpb.DescribeNodeResponse
	others          []*otherNode
	hanging         hanging
	quorum          answer[adminpb.DescribeQuorumResponse]
	versions        answer[adminpb.DescribeVersionsResponse]
	newNames        answer[adminpb.DescribeNewNamesResponse]
	survey          answer[adminpb.SurveyGroupsResponse]
	txns            answer[adminpb.ListTransactionsResponse]
	open            answer[adminpb.ListOpenTransactionsResponse]
	inDoubt         answer[adminpb.ListInDoubtResponse]
	quarantined     answer[adminpb.ListQuarantinedResponse]
	quarantinedTxns answer[adminpb.ListQuarantinedTransactionsResponse]
	memberChecks    answer[adminpb.ListMemberChecksResponse]
	oldClients      answer[adminpb.ListOldClientsResponse]
}

// otherNode is the answer of another node of the quorum.
type otherNode struct {
	id        int32
	condition *adminpb.NodeCondition
	err       error
}

func (n *otherNode) hangs() bool { return grpcstatus.Code(n.err) == codes.DeadlineExceeded }

// brokersUnknown returns why the node has reached no broker, or "".
func (a *answers) brokersUnknown() string { return a.node.GetCondition().GetBrokersUnknown() }

// conditions returns the conditions of all nodes that have answered.
func (a *answers) conditions() []*adminpb.NodeCondition {
	all := []*adminpb.NodeCondition{a.node.GetCondition()}
	for _, n := range a.others {
		all = append(all, n.condition)
	}
	return all
}

// NoLeader is a part of a node's problem while the node has no leader.
const NoLeader = "this node cannot reach a leader of its quorum"

// spansElection reports whether the quorum lost or got a leader during the calls.
func (a *answers) spansElection() bool {
	errs := []error{a.quorum.err, a.versions.err, a.newNames.err, a.survey.err, a.txns.err, a.open.err, a.inDoubt.err, a.quarantined.err, a.quarantinedTxns.err, a.memberChecks.err}
	if a.quorum.resp.GetLeaderId() < 0 {
		return a.node.GetCondition().GetProblem() == "" // there is no leader now; the first call, DescribeNode, would have reported a problem if there had been none then
	}
	hasGotLeader := a.quorum.resp != nil && strings.Contains(a.node.GetCondition().GetProblem(), NoLeader)
	return hasGotLeader || slices.ContainsFunc(errs, admin.IsLeaderChange)
}

func (r Reader) ask(ctx context.Context) (*answers, error) {
	node, err := cli.Call(ctx, r.API.DescribeNode, &adminpb.DescribeNodeRequest{Condition: true})
	if err != nil {
		return nil, err
	}
	a := &answers{node: node, skipsLists: r.SkipsLists}
	r.askForParts(ctx, a)
	return a, context.Cause(ctx)
}

// askForParts collects the parts of the status with concurrent calls. If the brokers are known to be down, it does not wait for
// them.
func (r Reader) askForParts(ctx context.Context, a *answers) {
	ctx, cancel := context.WithTimeout(ctx, partTimeout)
	defer cancel()
	api, hasBroker := r.API, a.brokersUnknown() == ""
	var calls sync.WaitGroup
	defer calls.Wait()
	calls.Go(func() {
		a.quorum.set(api.DescribeQuorum(ctx, &adminpb.DescribeQuorumRequest{}))
		a.others = r.askOthers(ctx, a.quorum.resp, a.node.GetCondition().GetNodeId())
	})
	if !r.SkipsLists {
		calls.Go(func() { a.survey.set(survey(ctx, api, hasBroker && r.AwaitsFindings)) })
		calls.Go(func() {
			a.txns.set(api.ListTransactions(ctx, &adminpb.ListTransactionsRequest{Broker: hasBroker, Bypasses: hasBroker}))
		})
		calls.Go(func() {
			a.open.set(api.ListOpenTransactions(ctx, &adminpb.ListOpenTransactionsRequest{Broker: hasBroker}))
		})
	}
	if r.Hanging != nil && hasBroker {
		calls.Go(func() { a.hanging = r.Hanging.get(ctx, api, r.AwaitsFindings) })
	}
	if a.node.GetWatchesOnly() {
		return
	}
	calls.Go(func() { a.versions.set(api.DescribeVersions(ctx, &adminpb.DescribeVersionsRequest{})) })
	calls.Go(func() { a.newNames.set(api.DescribeNewNames(ctx, &adminpb.DescribeNewNamesRequest{})) })
	calls.Go(func() { a.inDoubt.set(api.ListInDoubt(ctx, &adminpb.ListInDoubtRequest{})) })
	calls.Go(func() { a.quarantined.set(api.ListQuarantined(ctx, &adminpb.ListQuarantinedRequest{})) })
	calls.Go(func() {
		a.quarantinedTxns.set(api.ListQuarantinedTransactions(ctx, &adminpb.ListQuarantinedTransactionsRequest{}))
	})
	if !r.SkipsLists {
		calls.Go(func() {
			a.memberChecks.set(api.ListMemberChecks(ctx, &adminpb.ListMemberChecksRequest{OnlyWithRefusals: true}))
		})
	}
	calls.Go(func() { a.oldClients.set(api.ListOldClients(ctx, &adminpb.ListOldClientsRequest{})) })
}

// askOthers asks the other nodes for their condition. It skips the nodes that do not respond to the leader.
func (r Reader) askOthers(ctx context.Context, quorum *adminpb.DescribeQuorumResponse, self int32) (others []*otherNode) {
	if r.AskNode == nil || quorum.GetLeaderId() < 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, nodeTimeout)
	defer cancel()
	var calls sync.WaitGroup
	defer calls.Wait()
	for _, m := range slices.Concat(quorum.GetVoters(), quorum.GetObservers()) {
		if m.GetNodeId() != self && !IsSilent(quorum, m) {
			n := &otherNode{id: m.GetNodeId()}
			others = append(others, n)
			calls.Go(func() { n.condition, n.err = r.AskNode(ctx, m.GetAddress()) })
		}
	}
	return others
}

// survey calls SurveyGroups. If mayWait is set, it repeats the call while kcoord is still computing the findings. If that takes
// too long, it returns the latest response.
func survey(ctx context.Context, api cli.API, mayWait bool) (*adminpb.SurveyGroupsResponse, error) {
	req, began := &adminpb.SurveyGroupsRequest{Limit: 1, JoinAccidents: true}, time.Now()
	latest, err := api.SurveyGroups(ctx, req)
	if err != nil {
		return nil, err
	}
	pause := max(surveyInterval, 2*time.Since(began)) // pause longer after a slow call, because repeating it often would slow down kcoord's computation of the findings
	for mayWait && isWorthRepeating(latest, time.Since(began)) && wait.Sleep(ctx, pause) == nil {
		if next, err := api.SurveyGroups(ctx, req); err == nil {
			latest = next
		}
	}
	return latest, nil
}

func isWorthRepeating(s *adminpb.SurveyGroupsResponse, waited time.Duration) bool {
	isOld := s.GetLagAgeMs() > waited.Milliseconds()
	awaitsFresh := isOld && waited < freshPatience
	awaitsRestart := s.GetEndsUnknown()+s.GetOffsetsUnknown()+s.GetBrokerUnknown() != "" && waited < restartPatience
	return s.GetLagPending() || s.GetBrokerPending() || awaitsFresh || awaitsRestart
}
