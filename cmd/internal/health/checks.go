package health

import (
	"fmt"
	"slices"

	"github.com/kcoord/kcoord/api/admin/adminpb"
)

// The kinds of the checks that a server repeats while it runs.
const (
	BrokerSettingsCheck = "broker-settings" // a taken port does not behave as the broker's
	StoreCheck          = "store"           // a key store, a trust store, the account's password or the file of tokens cannot be read again
	VerificationCheck   = "verification"    // the brokers verify transactions without kcoord
	RightCheck          = "right"           // kcoord's account lacks a right
)

// FromRunning begins each finding of kcoord check that repeats a problem of the status.
const FromRunning = "The running kcoord reports this. "

// CheckText returns the text with which the status shows a failed check of the node that has answered.
func CheckText(f *adminpb.FailedCheck) string { return sentence("A check fails: " + f.GetText()) }

// checkProblems returns the failed checks of all nodes. It lists each only once, although several nodes may report it.
func checkProblems(a *answers) (all []*adminpb.Problem) {
	var seen []string
	for i, c := range a.conditions() {
		for _, f := range c.GetFailedChecks() {
			if slices.Contains(seen, f.GetText()) {
				continue
			}
			seen = append(seen, f.GetText())
			text := CheckText(f)
			if i > 0 {
				text = fmt.Sprintf("A check of node %d fails: %s", c.GetNodeId(), f.GetText())
			}
			all = append(all, severe(newProblem(f.GetKind(), c.GetCheckCommand(), "%s", text)))
		}
	}
	return all
}

// readinessProblem returns the problem of a node's readiness check, unless a failed check has the same text.
func readinessProblem(c *adminpb.NodeCondition) string {
	if slices.ContainsFunc(c.GetFailedChecks(), func(f *adminpb.FailedCheck) bool { return f.GetText() == c.GetProblem() }) {
		return ""
	}
	return c.GetProblem()
}
