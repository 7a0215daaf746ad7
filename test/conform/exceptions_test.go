package conform

import (
	"slices"
	"testing"

	"github.com/kcoord/kcoord/test/conform/scenario"
)

// exclusion removes scenarios from a test. Each pattern is a regular expression for whole names, and must match.
type exclusion struct {
	reason   string
	patterns []string
}

var needRealBroker = exclusion{"the broker of kcoord dev ignores message.timestamp.type", []string{"legacy/log-append-time"}}

// racesWithTimer lists the scenarios that must send some requests before a server's timer of a few seconds expires.
// A stalled machine can fail them, so they get three attempts. All other scenarios get one.
var racesWithTimer = []string{
	"group/close-while-joining",
	"group/pending-member-expires",
	"group/rebalance-timeout-evicts",
	"group/sync-timeout-evicts-follower",
	"group/session-expiry-empties",
	"group/static-closes-then-expires",
	"txn/list-by-duration-and-pattern",
	"txn/timeout-aborts-and-fences",
	"better/commit-after-an-abort-by-the-coordinator",
	"better/crash/markers-come-after-a-restart",
	"crash/ongoing-transactions",

	// A sidecar waits 2 s for the broker to say whether it has a new group.
	"crash/many-groups",

	// Consumer groups have sessions of 3 s, and get a new assignment once a second.
	"consumer/.*",
	"offsets/fetch-as-member-of-consumer-group",
	"crash/consumer-group-.*",

	// Streams groups and share groups have sessions of 5 s, and get a new assignment once a second.
	"streams/.*",
	"share/.*",

	// A node that stalls for 3 s causes an election, and a leader without a majority resigns after 4.5 s.
	"quorum/.*",
}

func attempts(s scenario.Scenario) int {
	if slices.ContainsFunc(racesWithTimer, func(pattern string) bool { return matches(pattern, s) }) {
		return 3
	}
	return 1
}

func TestTimerRacesExist(t *testing.T) {
	pick(t, "", exclusion{"races with a timer", racesWithTimer})
}
