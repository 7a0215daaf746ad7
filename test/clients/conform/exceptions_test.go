package conform

import (
	"slices"
	"testing"

	"github.com/kcoord/kcoord/test/clients/conform/scenario"
)

// exclusion removes scenarios from a test. Each pattern is a regular expression for whole names, and must match.
type exclusion struct {
	reason   string
	patterns []string
}

var needRealBroker = exclusion{"the broker of kcoord dev ignores message.timestamp.type", []string{"legacy/log-append-time"}}

// secondAttempts names the scenarios that may run again after a failure, and gives the reason. Each must act before a
// short timer of the server expires, so a stalled machine can fail it. Before you add a scenario, try to lengthen the
// timer for its group.
var secondAttempts = map[string]string{
	"group/close-while-joining":          "it must see the disconnected member before the group removes it",
	"group/pending-member-expires":       "it must see a parked join before the pending member expires",
	"group/rebalance-timeout-evicts":     "members must join and sync within a short rebalance timeout",
	"group/sync-timeout-evicts-follower": "the leader must sync within a short rebalance timeout",
	"group/session-expiry-empties":       "it must use a member before its short session ends",
	"group/static-closes-then-expires":   "it must see the static member before its short session ends",

	"txn/list-by-duration-and-pattern":                "it must list a new transaction before that is as old as the filter",
	"txn/timeout-aborts-and-fences":                   "it must use a transaction before its short timeout",
	"better/commit-after-an-abort-by-the-coordinator": "it must use a transaction before its short timeout",
	"better/crash/markers-come-after-a-restart":       "it must use a transaction before its short timeout",
	"crash/ongoing-transactions":                      "it must use a transaction before its short timeout",
	"crash/many-groups":                               "the broker must say within 4.5 s whether it has each of many new groups",

	"consumer/classic-member-timeouts":       "members must sync within 1 s",
	"consumer/offsets-expire":                "a member must join before an offset expires after 1.5 s",
	"consumer/session-timeout":               "one member must keep its session of 3 s while another loses it",
	"consumer/static-member-does-not-return": "the member must leave within its session of 1.5 s",
	"share/session-timeout":                  "one member must keep its session of 5 s while another loses it",
	"streams/timeouts":                       "one member must keep its session of 5 s while another loses it",

	"quorum/add-unacknowledged": "it must resume the followers before their leader resigns after 4.5 s",
	"quorum/change-pending":     "it must resume the followers before the change times out or their leader resigns",
}

func TestSecondAttemptsNameScenarios(t *testing.T) {
	for name := range secondAttempts {
		if !slices.ContainsFunc(scenario.All(), func(s scenario.Scenario) bool { return s.Name == name }) {
			t.Errorf("secondAttempts lists %s, which is no scenario", name)
		}
	}
}
