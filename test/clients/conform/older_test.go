//go:build kafka

package conform

import (
	"cmp"
	"flag"
	"slices"
	"strings"
	"testing"

	"github.com/kcoord/kcoord/metadataversion"
	"github.com/kcoord/kcoord/test/clients/conform/scenario"
	"github.com/kcoord/kcoord/test/helpers/rig"
	"github.com/kcoord/kcoord/test/helpers/slow"
)

// The defaults are the lowest version of all, and the lowest one that Kafka 4.4 can start with.
var versions = flag.String("versions", "", "values of metadata.version for TestOlderVersions, separated by commas")

// olderDifferences lists how kcoord differs from the transcripts below a metadata.version. The transcripts are from
// 4.4-IV2. If several entries apply to a scenario, the last one counts.
var olderDifferences = []struct {
	below     string
	text      string   // occurs in the first line that differs
	scenarios []string // regular expressions for whole names
}{
	// Consumer groups need group.version 1.
	{"4.0-IV0", "UNSUPPORTED_VERSION", []string{
		"better/static-member-repeats-its-join",
		"bugs/crash/deleted-stays-deleted",
		"consumer/.*",
		"crash/consumer-group-.*",
		"offsets/fetch-as-member-of-consumer-group",
	}},

	// Only TransactionLogValue 1 contains the previous producer id. Below transaction.version 2, Kafka fences a producer
	// whose transaction timed out. Kafka 4.4.0 itself responds like this with transaction.version 1.
	{"4.0-IV2", "PRODUCER_FENCED", []string{"better/crash/last-epoch-asked-for-again"}},
	{"4.0-IV2", "INVALID_PRODUCER_EPOCH", []string{"txn/timeout-aborts-and-fences"}},

	// Before version 3, GroupMetadataValue has no group.instance.id. After a crash all members are dynamic.
	{"2.3-IV0", `"InstanceID":null`, []string{"crash/classic-group-goes-on"}},
	{"2.3-IV0", "UNKNOWN_MEMBER_ID", []string{"crash/static-members"}},

	// Before version 3, OffsetCommitValue has no leader epoch. Kafka would return the epoch until the next failover.
	// kcoord never returns a value that a failover would lose.
	{"2.1-IV1", `"LeaderEpoch":-1`, []string{
		"bugs/crash/epochs-metadata-and-expiry",
		"crash/offsets-survive",
		"offsets/commit-in-every-version",
		"offsets/fetch-in-every-version",
	}},

	// Before 0.11.0 there is no transaction log. Kafka refuses all transactional requests except InitProducerId, and
	// kcoord refuses that one as well.
	{"0.11.0-IV0", "UNSUPPORTED_VERSION", []string{
		"better/commit-after-an-abort-by-the-coordinator",
		"better/crash/last-epoch-asked-for-again",
		"better/crash/markers-come-after-a-restart",
		"bugs/crash/plain-and-transactional-offsets",
		"bugs/late-requests-of-the-transaction-before",
		"bugs/topic-deleted-in-a-transaction",
		"bugs/transaction-ends-in-a-rebalance",
		"crash/deleted-while-pending",
		"crash/end-just-before",
		"crash/many-groups",
		"crash/ongoing-transactions",
		"crash/pending-offsets",
		"crash/producer-ids-and-epochs",
		"legacy/better-from-a-marker",
		"legacy/transactions",
		"txn/add-offsets",
		"txn/add-partitions",
		"txn/add-partitions-in-batches",
		"txn/describe",
		"txn/end-of-nothing",
		"txn/end-twice-and-the-other-way",
		"txn/end-v5-gives-the-next-epoch",
		"txn/init-aborts-what-is-ongoing",
		"txn/init-again-bumps-epoch",
		"txn/init-timeouts",
		"txn/init-with-expected-epoch",
		"txn/list-by-duration-and-pattern",
		"txn/list-by-state-and-producer",
		"txn/offsets-aborted",
		"txn/offsets-commit-then-visible",
		"txn/offsets-fenced-by-generation-and-member",
		"txn/offsets-fenced-by-group",
		"txn/offsets-of-group-states",
		"txn/offsets-overlapping-a-plain-commit",
		"txn/offsets-pending-and-require-stable",
		"txn/offsets-unknown-topics-and-long-metadata",
		"txn/offsets-without-adding-the-group",
		"txn/produce-then-commit-or-abort",
		"txn/produce-v12-adds-the-partition",
		"txn/timeout-aborts-and-fences",
		"txn/what-may-come-right-after-the-end",
	}},
}

func TestOlderVersions(t *testing.T) {
	t.Parallel()
	for version := range strings.SplitSeq(cmp.Or(*versions, slow.Pick("3.3", "0.8.0,3.3")), ",") {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			s := devSuite(t, func(t *testing.T) scenario.Target {
				n := rig.NewDev(t, nil)
				target := start(t, n)
				_, err := n.Admin("downgrade", "--to", version, "--force")
				rig.Check(t, err)
				return target
			})
			s.differences = differencesAt(t, version, s.scenarios)
			s.run(t)
		})
	}
}

func differencesAt(t *testing.T, version string, scenarios []scenario.Scenario) map[string]string {
	t.Helper()
	parse := func(s string) metadataversion.Version {
		v, err := metadataversion.Parse(s)
		rig.Check(t, err)
		return v
	}
	differences := map[string]string{}
	for _, d := range olderDifferences {
		for _, pattern := range d.scenarios {
			if !slices.ContainsFunc(scenarios, func(s scenario.Scenario) bool { return matches(pattern, s) }) {
				t.Fatalf("olderDifferences lists %s, which does not run", pattern)
			}
			for _, s := range scenarios {
				if matches(pattern, s) && parse(version) < parse(d.below) {
					differences[s.Name] = d.text
				}
			}
		}
	}
	return differences
}
