package metadataversion_test

import (
	"fmt"

	"github.com/kcoord/kcoord/groupmeta"
	"github.com/kcoord/kcoord/metadataversion"
)

func ExampleParse() {
	version, err := metadataversion.Parse("3.3") // a release stands for its last version
	if err != nil {
		panic(err)
	}
	fmt.Println(version, "has the feature level", version.Level())
	// Output: 3.3-IV3 has the feature level 7
}

// Find out what a downgrade from Kafka 2.1 to 2.0 would do to a committed offset.
func ExamplePlanner() {
	key, err := (&groupmeta.OffsetCommitKey{Group: "billing", Topic: "orders"}).AppendTo(nil)
	if err != nil {
		panic(err)
	}
	commit := groupmeta.NewOffsetCommitValue()
	commit.Offset, commit.LeaderEpoch = 60, 5
	value, err := commit.AppendTo(nil, 3)
	if err != nil {
		panic(err)
	}

	from, to := metadataversion.TargetOf(metadataversion.V2_1_IV2), metadataversion.TargetOf(metadataversion.V2_0_IV1)
	planner := metadataversion.NewPlanner(from, to)
	planner.Visit(metadataversion.GroupLog, 0, key, value)
	plan := planner.Plan()
	fmt.Println(plan.Refusal())
	for _, reason := range plan.Reasons() {
		fmt.Println(reason)
	}
	// Output:
	// the downgrade to 2.0-IV1 crosses 2.1-IV0, 2.1-IV1, which are not backward compatible (KIP-915), and would lose data
	// OffsetCommitValue: 1 record of 1 group would lose leaderEpoch at 2.0-IV1, for example {"group":"billing","topic":"orders","partition":0}
}
