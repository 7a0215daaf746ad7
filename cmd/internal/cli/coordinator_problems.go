package cli

import (
	"fmt"
	"slices"
	"time"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/internal/table"
)

const (
	// LongOpen is the age from which a transaction needs attention.
	LongOpen = time.Minute
	// longSilent is the time without a response from which a node of the quorum needs attention.
	longSilent = 5 * time.Second
)

// CoordinatorProblem is a problem of kcoord itself. Its texts are not escaped.
type CoordinatorProblem struct {
	Kind, Text, Command string
}

// IsSevere reports whether kcoord or one of its voters cannot serve some clients.
func (p CoordinatorProblem) IsSevere() bool {
	return p.Kind == "no-leader" || p.Kind == "silent-voter" || p.Kind == "quarantine"
}

// CoordinatorProblems returns the problems that some responses show. Each response may be nil.
func CoordinatorProblems(quorum *adminpb.DescribeQuorumResponse, groups *adminpb.ListQuarantinedResponse,
	txns *adminpb.ListQuarantinedTransactionsResponse, versions *adminpb.DescribeVersionsResponse,
) (all []CoordinatorProblem) {
	add := func(kind, command, format string, args ...any) {
		all = append(all, CoordinatorProblem{Kind: kind, Text: fmt.Sprintf(format, args...), Command: command})
	}
	if quorum.GetLeaderId() < 0 {
		add("no-leader", "kcoord quorum describe", "The quorum has no leader. Check that a majority of the voters is running")
	}
	for _, node := range quorum.GetVoters() {
		if IsSilent(quorum, node) {
			add("silent-voter", "kcoord quorum describe", "Node %d does not respond to the leader", node.GetNodeId())
		}
	}
	for _, node := range slices.Concat(quorum.GetVoters(), quorum.GetObservers()) {
		for _, warning := range node.GetWarnings() {
			add("node-warning", "kcoord quorum describe", "Node %d: %s", node.GetNodeId(), warning)
		}
	}
	if n := len(groups.GetGroups()); n > 0 {
		add("quarantine", "kcoord groups quarantined", "kcoord cannot read the records of %s", table.Count(int64(n), "group"))
	}
	if n := len(txns.GetTransactions()); n > 0 {
		add("quarantine", "kcoord txns quarantined", "kcoord cannot read the records of %s", table.Count(int64(n), "transactional id"))
	}
	for _, low := range versions.GetClusterFeatures().GetTooLow() {
		add("low-feature", low.GetCommand(), "%s", low.GetText())
	}
	if r := versions.GetRewrite(); r.GetUnderWay() && r.GetProblem() != "" {
		add("downgrade", "kcoord downgrade status", "The downgrade to %s makes no progress: %s", r.GetTo(), r.GetProblem())
	}
	return all
}

// IsSilent reports whether a quorum has a leader to which another node does not respond.
func IsSilent(quorum *adminpb.DescribeQuorumResponse, node *adminpb.QuorumMember) bool {
	if leader := quorum.GetLeaderId(); leader < 0 || leader == node.GetNodeId() {
		return false
	}
	return node.GetSilentMs() < 0 || node.GetSilentMs() >= longSilent.Milliseconds()
}

// longMarkerWait exceeds the time in which Kafka replaces a dead leader of a partition.
const longMarkerWait = 10 * time.Second

// WaitingMarkers returns "" unless the markers of a transaction need attention. The text follows its name in a sentence.
func WaitingMarkers(t *adminpb.DescribedTransaction, now time.Time) string {
	isDecided := t.GetState() == "PrepareCommit" || t.GetState() == "PrepareAbort"
	waited := now.Sub(time.UnixMilli(t.GetUpdatedMs()))
	if !isDecided || t.GetAtBroker() || t.GetPending() == "" || waited < longMarkerWait {
		return ""
	}
	return fmt.Sprintf("ended %s ago, but consumers with read_committed wait for %s.", FormatLagTime(new(waited.Seconds())), t.GetPending())
}
