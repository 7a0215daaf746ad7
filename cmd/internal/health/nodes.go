package health

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/cmd/internal/server/clientpath"
)

// A node of the quorum needs attention once it has not responded for longSilent.
const longSilent = 5 * time.Second

// The kinds of problems for a node that does not respond.
const silentVoter, silentObserver = "silent-voter", "silent-observer"

// IsSilentNode reports whether a problem is about a node that does not respond.
func IsSilentNode(p *adminpb.Problem) bool {
	return p.GetKind() == silentVoter || p.GetKind() == silentObserver
}

// IsSilent reports whether a node has stopped responding to the quorum's leader. It returns false for the leader itself, and if
// there is no leader.
func IsSilent(quorum *adminpb.DescribeQuorumResponse, node *adminpb.QuorumMember) bool {
	if leader := quorum.GetLeaderId(); leader < 0 || leader == node.GetNodeId() {
		return false
	}
	if node.GetGone() {
		return true
	}
	if node.GetSilentMs() < 0 { // it has not responded to this leader yet
		return quorum.GetLeadingMs() >= longSilent.Milliseconds()
	}
	return node.GetSilentMs() >= longSilent.Milliseconds()
}

// Silence returns a text such as "4 does not respond to the leader". The caller puts "node" before it.
func Silence(node *adminpb.QuorumMember) string {
	text := fmt.Sprintf("%d does not respond to the leader", node.GetNodeId())
	if node.BrokerId != nil {
		text += fmt.Sprintf(" (it is the sidecar of broker %d)", node.GetBrokerId())
	}
	return text
}

// SilentObserver returns the text of Silence, followed by advice. The operator learns nowhere else that a retired observer must
// be removed from the quorum.
func SilentObserver(node *adminpb.QuorumMember) string {
	return fmt.Sprintf("%s: start it, or run kcoord quorum remove %d if it is retired", Silence(node), node.GetNodeId())
}

// IsCheck reports whether the command that a problem suggests is kcoord check.
func IsCheck(command string) bool { return strings.HasPrefix(command, "kcoord check") }

// pathProblems returns the faults on the path from clients to kcoord. It lists each fault once, although several nodes may report
// it.
func pathProblems(a *answers) (all []*adminpb.Problem) {
	for _, c := range a.conditions() {
		for _, f := range c.GetPathFaults() {
			p := newProblem("client-path", c.GetCheckCommand(), "%s", f.GetText())
			i := slices.IndexFunc(all, func(other *adminpb.Problem) bool { return other.GetText() == p.GetText() })
			if i < 0 {
				i, all = len(all), append(all, p)
			}
			all[i].Severe = all[i].GetSevere() || f.GetSevere()
		}
	}
	return all
}

func notVerified(a *answers) (all []string) {
	for _, c := range a.conditions() {
		for _, text := range c.GetNotVerified() {
			if text = sentence(text); !slices.Contains(all, text) {
				all = append(all, text)
			}
		}
	}
	for _, n := range a.others {
		if n.err != nil && !n.hangs() { // the node is probably restarting; if it does not return, it is reported as silent
			all = append(all, fmt.Sprintf("The path of clients to node %d is not verified: that node has not answered.", n.id))
		}
	}
	return all
}

// ownProblems returns the current problems of the node that has answered the request.
func ownProblems(c *adminpb.NodeCondition) (all []*adminpb.Problem) {
	check := c.GetCheckCommand()
	if reason := c.GetBrokersUnknown(); reason != "" && c.GetMistake() == "" { // if the settings have a mistake, its failed check names the cause
		all = append(all, severe(newProblem("brokers", check, "This node has no broker: %s", reason)))
	}
	if text := readinessProblem(c); text != "" && text != c.GetBrokersUnknown() {
		all = append(all, severe(newProblem("readiness", check, "The readiness check says: %s", text)))
	}
	if ids := c.GetMissingBrokers(); len(ids) > 0 {
		all = append(all, newProblem("brokers", check, "The internal topics have replicas on brokers that are down: %s", cli.FormatRanges(ids)))
	}
	for _, text := range MissingSidecars(c) {
		all = append(all, newProblem("brokers", check, "%s", text))
	}
	return all
}

// listenerProblems finds the brokers' client listeners that are not served by a sidecar. It returns a single problem that names
// them all, or nil if there are none.
func listenerProblems(a *answers) []*adminpb.Problem {
	var names []string
	var check string
	for _, c := range a.conditions() {
		if unserved := c.GetUnservedListeners(); len(unserved) > 0 {
			names, check = append(names, unserved...), cmp.Or(check, c.GetCheckCommand())
		}
	}
	if names == nil {
		return nil
	}
	slices.Sort(names)
	return []*adminpb.Problem{newProblem("brokers", check, "Clients can bypass kcoord on the brokers' listeners that no sidecar serves: %s",
		strings.Join(slices.Compact(names), ", "))}
}

// othersProblems returns the readiness problems of other nodes, if they have lasted longer than a restart takes. It omits a
// problem that this node reports too.
func othersProblems(a *answers) (all []*adminpb.Problem) {
	for _, n := range a.others {
		c := n.condition
		isNew := readinessProblem(c) != "" && c.GetProblem() != a.node.GetCondition().GetProblem()
		if isNew && c.GetProblemMs() >= clientpath.Patience.Milliseconds() {
			all = append(all, severe(newProblem("readiness", c.GetCheckCommand(), "The readiness check of node %d says: %s", n.id, c.GetProblem())))
		}
	}
	return all
}

func quorumProblems(quorum *adminpb.DescribeQuorumResponse) (all []*adminpb.Problem) {
	const command = "kcoord quorum describe"
	if quorum.GetLeaderId() < 0 {
		all = append(all, severe(newProblem("no-leader", command, "The quorum has no leader: check that a majority of the voters is running")))
	}
	for _, node := range quorum.GetVoters() {
		if IsSilent(quorum, node) {
			all = append(all, severe(newProblem(silentVoter, command, "Node %s", Silence(node))))
		}
	}
	for _, node := range quorum.GetObservers() {
		if IsSilent(quorum, node) {
			all = append(all, newProblem(silentObserver, command, "Node %s", SilentObserver(node)))
		}
	}
	for _, node := range slices.Concat(quorum.GetVoters(), quorum.GetObservers()) {
		for _, warning := range node.GetWarnings() {
			all = append(all, newProblem("node-warning", command, "Node %d: %s", node.GetNodeId(), warning))
		}
	}
	return all
}
