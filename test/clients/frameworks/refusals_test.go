//go:build kafka && full

package frameworks

import (
	"testing"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

func TestMain(m *testing.M) { rig.Main(m) }

// inParallel runs a scenario with some frameworks.
func inParallel(t *testing.T, name string, frameworks []framework, scenario func(*testing.T, framework)) {
	for _, f := range frameworks {
		t.Run(f.name+"-"+name, func(t *testing.T) {
			t.Parallel()
			scenario(t, f)
		})
	}
}

func TestKafkaAlone(t *testing.T) {
	broker := rig.Kafka(t)
	inParallel(t, "restarted", frameworks, func(t *testing.T, f framework) {
		a := newApplication(t, f, broker, broker.Direct)
		a.startAsNewGroup()
		a.expectExactCopy()
		a.stop()
		a.start()
		a.expectExactCopy()
	})
}

func TestExemption(t *testing.T) {
	o := newOperator(t)
	inParallel(t, "running", frameworks, func(t *testing.T, f framework) {
		a := o.startWithOffsets(t, f)
		a.expectRefusals()
		o.setEntry(a, a.group+"=allow")
		a.expectRefusals()
		o.followManual(a)
		o.expectRecovery(a)
	})
	inParallel(t, "stopped", frameworks, func(t *testing.T, f framework) {
		a := o.startWithOffsets(t, f)
		a.expectRefusals()
		rig.Expect(t, a.process.Log(), "CommitFailedException.*The coordinator is not aware of this member")
		o.followManual(a)
		o.expectRecovery(a)
	})
	inParallel(t, "without-a-cure", frameworks, func(t *testing.T, f framework) {
		a := o.startWithOffsets(t, f)
		a.expectRefusals()
		a.stop()
		o.setEntry(a, a.group+"=allow")
		a.start()
		a.expectExactCopy()
		o.awaitFinding(a, "went-past-refused")
		a.stop()
		o.cure(a, "--keep")
		a.start()
		o.expectRecovery(a)
	})
	// Micronaut sends the end of the whole poll with each record, so its next commit looks like a retry.
	inParallel(t, "within-a-poll", []framework{micronaut}, func(t *testing.T, f framework) {
		a := o.startWithOffsets(t, f)
		a.write(60 * partitions)
		rig.Await(t, "the first refusals", func() bool { return a.countFailures() >= partitions })
		o.setEntry(a, a.group+"=allow")
		o.followManual(a)
		o.expectRecovery(a)
	})
}

// TestCureAfterAnElection uses new groups, whose partitions have no offsets.
func TestCureAfterAnElection(t *testing.T) {
	broker := rig.Kafka(t)
	o := operatorOf(t, broker, rig.NewQuorum(broker, nil))
	o.nodes.Form()
	withAutoCommit := func(f framework) framework {
		f.autoCommits = true
		return f
	}
	var all []*application
	for _, f := range []framework{spring, micronaut, aiokafka, librdkafka, withAutoCommit(aiokafka), withAutoCommit(librdkafka)} {
		a := newApplication(t, f, broker, o.kcoord.Address)
		a.startAsNewGroup()
		a.expectRefusals()
		a.stop()
		all = append(all, a)
	}
	o.nodes.Leader().Kill()
	o.nodes.Start()
	for _, a := range all {
		if a.autoCommits {
			o.awaitFinding(a, "went-past-refused")
			description, _ := o.describe(a)
			rig.Expect(t, description, "The group is held")
			o.cure(a, "--go-back")
			a.autoCommits = false
		} else {
			o.awaitFinding(a, "commits-refused")
			o.cure(a)
		}
		a.start()
		o.expectRecovery(a)
	}
}

func TestExemptionAndRestartOfKcoord(t *testing.T) {
	for _, f := range frameworks {
		t.Run(f.name, func(t *testing.T) {
			o := newOperator(t)
			a := o.startWithOffsets(t, f)
			a.expectRefusals()
			o.setEntry(a, a.group+"=allow")
			o.kcoord.Stop()
			o.kcoord.Start()
			a.expectRefusals()
			o.followManual(a)
			o.expectRecovery(a)
		})
	}
}
