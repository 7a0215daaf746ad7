package group

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kcoord/kcoord/coordinator/group/state"
	"github.com/kcoord/kcoord/coordinator/shard/shardtest"
)

// fenceGroup is a group in one state. If it has members, one of them is "a", with the instance id "i" and partition t-0.
type fenceGroup struct {
	name, setup string
	state       string // "": kcoord knows no members of the group, or the group is missing
	kind        string // of member a: "classic", "consumer" or "migrating"; without members: "missing", "empty" or "other"
	epoch       int32  // of member a
	ownsSince   int32  // the epoch in which member a of a consumer group got its partition
}

const (
	classicA  = "join as=a instance=i subscribes=t; advance 0s"
	stableA   = classicA + "; sync m=a gives=a:t-0"
	consumerA = "beat m=a instance=i topics=t"
)

var fenceGroups = []fenceGroup{
	{name: "missing", kind: "missing"},
	{name: "deleted", setup: "commit o=t-0:9; delete", kind: "missing"},
	{name: "only offsets", setup: "commit o=t-0:9", state: "Empty", kind: "empty"},
	{name: "classic, empty", setup: stableA + "; leave m=a", state: "Empty", kind: "empty"},
	{name: "classic, empty, loaded", setup: stableA + "; leave m=a; crash; describe", state: "Empty", kind: "empty"},
	{name: "classic, member id pending", setup: "join as=a", state: "Empty", kind: "empty"},
	{name: "classic, completing", setup: classicA, state: "CompletingRebalance", kind: "classic", epoch: 1},
	{name: "classic, stable", setup: stableA, state: "Stable", kind: "classic", epoch: 1},
	{name: "classic, preparing", setup: stableA + "; join as=b v=3 subscribes=t", state: "PreparingRebalance", kind: "classic", epoch: 1},
	{name: "consumer, empty", setup: "beat m=a topics=t; beat m=a epoch=-1", state: "Empty", kind: "empty"},
	{name: "consumer, stable", setup: consumerA, state: "Stable", kind: "consumer", epoch: 2, ownsSince: 2},
	{name: "consumer, reconciling", setup: consumerA + "; beat m=b topics=u; beat m=b epoch=3 topics=v; beat m=a epoch=2; beat m=c topics=u", state: "Reconciling", kind: "consumer", epoch: 4, ownsSince: 2},
	{name: "consumer, static member away", setup: consumerA + "; beat m=a instance=i epoch=-2", state: "Reconciling", kind: "consumer", epoch: -2},
	{name: "migrating", setup: stableA + "; beat m=b topics=u", state: "Reconciling", kind: "migrating", epoch: 1, ownsSince: 1},
	{name: "streams", setup: "append other type=17; crash", kind: "other"},
	{name: "share", setup: "append other type=11; crash", kind: "other"},
}

// fenceCommit is the sender that a commit names. An empty instance id stands for null.
type fenceCommit struct {
	member, instance string
	epoch            int32
}

// kafkaAnswer returns the error with which Kafka refuses a commit, or nil.
func (g fenceGroup) kafkaAnswer(c fenceCommit) *kerr.Error {
	isAnonymous := c.member == "" && c.instance == "" && c.epoch < 0
	switch {
	case g.kind == "other", c.epoch < 0 && (g.kind == "missing" || g.kind == "empty"):
		return nil
	case g.kind == "missing":
		return kerr.GroupIDNotFound
	case g.kind == "empty":
		return kerr.UnknownMemberID
	case isAnonymous && (g.kind == "classic" || c.epoch == -1):
		return nil
	case g.kind == "classic" && c.instance == "i" && c.member != "a":
		return kerr.FencedInstanceID
	case c.member != "a", g.kind == "classic" && c.instance == "unknown":
		return kerr.UnknownMemberID
	case c.epoch == g.epoch, g.kind != "classic" && g.ownsSince <= c.epoch && c.epoch < g.epoch:
		return nil
	case g.kind == "consumer":
		return kerr.StaleMemberEpoch
	}
	return kerr.IllegalGeneration
}

// answer returns the error and the decision that kcoord must give.
func (g fenceGroup) answer(c fenceCommit, version int, policy string) (*kerr.Error, LegacyCommit) {
	hasMemberA := slices.Contains([]string{"classic", "consumer", "migrating"}, g.kind)
	switch err := g.kafkaAnswer(c); {
	case err != nil, hasMemberA && c.member == "a" && c.epoch >= 0:
		return err, LegacyNot
	case policy == "allow":
		return nil, LegacyAllowed
	case policy == "warn":
		return nil, LegacyWarned
	case c.member == "a" && strings.Contains(g.setup, "join as=a"): // a former member
		return kerr.UnknownMemberID, LegacyNot
	case version < 3:
		return kerr.UnsupportedForMessageFormat, LegacyDenied
	}
	return kerr.UnknownMemberID, LegacyDenied
}

// TestTxnCommitFence sends each combination of member id, instance id and generation to groups of each kind and state.
func TestTxnCommitFence(t *testing.T) {
	for _, g := range fenceGroups {
		for policy := range legacyPolicies {
			other := map[string]string{"deny": "allow", "warn": "deny", "allow": "deny"}[policy]
			for _, config := range []string{"legacy=" + policy + " legacy-of=h:" + other, "legacy=" + other + " legacy-of=g:" + policy} {
				t.Run(g.name+"/"+config, func(t *testing.T) {
					g.expect(t, config, policy, 2, fenceCommit{epoch: -1})
					for _, member := range []string{"", "a", "unknown"} {
						for _, instance := range []string{"", "i", "unknown"} {
							for epoch := int32(-3); epoch <= 5; epoch++ {
								g.expect(t, config, policy, 3, fenceCommit{member, instance, epoch})
							}
						}
					}
				})
			}
		}
	}
}

func (g fenceGroup) expect(t *testing.T, config, policy string, version int, c fenceCommit) {
	s := script{Command: shardtest.Command{T: t}, h: newHarness(t.Errorf)}
	s.run("config " + config)
	s.run("topics t=1 u=1 v=1")
	for line := range strings.SplitSeq(g.setup, "; ") {
		if line != "" {
			s.run(line)
		}
	}
	if g.state != "" {
		if got := s.h.Machine.dir.Find("g").members.State(); got != g.state {
			t.Fatalf("the group is %s, want %s:\n%s", got, g.state, s.h.Take())
		}
	}
	line := fmt.Sprintf("txn-commit v=%d gen=%d o=t-0:5", version, c.epoch)
	if c.member != "" {
		line += " m=" + c.member
	}
	if c.instance != "" {
		line += " instance=" + c.instance
	}
	var got TxnCommitted
	s.h.seen = func(_ string, resp Response) { got = resp.(TxnCommitted) }
	before := len(s.h.Log)
	s.run(line)
	err := kerr.TypedErrorForCode(got.Topics[0].Partitions[0].ErrorCode)
	isStored := slices.ContainsFunc(s.h.Log[before:], func(r state.Record) bool { return r.Kind != state.KindOrphan })
	if want, legacy := g.answer(c, version, policy); err != want || got.Legacy != legacy || isStored != (want == nil) {
		t.Errorf("%s: got %v, decision %d, stored: %t; want %v, decision %d", line, err, got.Legacy, isStored, want, legacy)
	}
}
