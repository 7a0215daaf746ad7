//go:build kafka && full

package frameworks

import (
	"strings"
	"testing"

	"github.com/kcoord/kcoord/test/helpers/apps"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

func TestMain(m *testing.M) { apps.Main(m) }

// inParallel runs a scenario with some frameworks.
func inParallel(t *testing.T, name string, frameworks []framework, scenario func(*testing.T, framework)) {
	for _, f := range frameworks {
		t.Run(f.String()+"-"+name, func(t *testing.T) {
			t.Parallel()
			scenario(t, f)
		})
	}
}

func TestKafkaAlone(t *testing.T) {
	broker := rig.Kafka(t)
	inParallel(t, "restarted", inJava, func(t *testing.T, f framework) {
		a := newApplication(t, f, broker, broker.Direct)
		a.startAsNewGroup()
		a.expectCopy()
		a.stop()
		a.start()
		a.expectCopy()
	})
}

func TestExemption(t *testing.T) {
	o := newOperator(t)
	exemptWhileRunning := func(a *application) {
		a.t.Helper()
		a.expectRefusals()
		o.setEntry(a, a.group+"=allow")
		a.expectRefusals()
		o.followManual(a)
	}
	inParallel(t, "new", frameworks, func(t *testing.T, f framework) { exemptWhileRunning(o.startAsNewGroup(t, f)) })
	inParallel(t, "running", frameworks, func(t *testing.T, f framework) { exemptWhileRunning(o.startWithOffsets(t, f)) })
	inParallel(t, "stopped", inJava, func(t *testing.T, f framework) {
		a := o.startWithOffsets(t, f)
		a.expectRefusals()
		rig.Expect(t, a.process.Log(), "CommitFailedException.*The coordinator is not aware of this member")
		o.followManual(a)
	})
	// Transactions wrote the offsets, so the restarted application gets them, and is refused again.
	withoutAutoCommit := []framework{spring, micronaut, aiokafka.with(manually), librdkafka.with(manually)}
	inParallel(t, "without-a-cure", withoutAutoCommit, func(t *testing.T, f framework) {
		a := o.startWithOffsets(t, f)
		a.expectRefusals()
		a.stop()
		o.setEntry(a, a.group+"=allow")
		a.start()
		a.expectRefusals()
		o.followManual(a)
	})
	// The restarted application must wait for its offsets, because auto.offset.reset=latest would skip the refused records.
	inParallel(t, "new-without-a-cure", inJava, func(t *testing.T, f framework) {
		a := o.startAsNewGroup(t, f)
		a.expectRefusals()
		a.stop()
		o.setEntry(a, a.group+"=allow")
		a.start()
		rig.Await(t, "the consumer to wait for its offsets", func() bool {
			log := a.process.Log()
			if strings.Contains(log, "Resetting offset") {
				t.Fatal("the consumer has skipped the refused records")
			}
			return strings.Contains(log, "Offset fetch failed: The coordinator is loading")
		})
		o.followManual(a)
	})
	// Micronaut sends the end of the whole poll with each record, so its next commit looks like a retry.
	inParallel(t, "within-a-poll", []framework{micronaut}, func(t *testing.T, f framework) {
		a := o.startWithOffsets(t, f)
		a.write(60 * partitions)
		rig.Await(t, "the first refusals", func() bool { return a.countFailures() >= partitions })
		o.setEntry(a, a.group+"=allow")
		o.followManual(a)
	})
}

// TestCureAfterAnElection uses new groups. Their partitions have no offsets, unless an auto-commit came before the refusal.
func TestCureAfterAnElection(t *testing.T) {
	broker := rig.Kafka(t)
	o := operatorOf(t, broker, rig.NewQuorum(broker, nil))
	o.nodes.Form()
	var all []*application
	for _, f := range []framework{
		spring, micronaut, aiokafka.with(manually), librdkafka.with(manually), aiokafka.with(earlyCommits), librdkafka.with(earlyCommits),
	} {
		a := o.startAsNewGroup(t, f)
		a.expectRefusals()
		a.stop()
		all = append(all, a)
	}
	o.nodes.Leader().Kill()
	o.nodes.Start()
	for _, a := range all {
		o.awaitFinding(t, a.group)
		if want, got := a.autoCommits(), o.cure(a); got != want {
			t.Errorf("%s: the cure has asked for a choice: %t, want %t", a.group, got, want)
		}
		a.start()
		o.expectRecovery(a)
	}
}

func TestExemptionAndRestartOfKcoord(t *testing.T) {
	for _, f := range inJava {
		t.Run(f.name, func(t *testing.T) {
			o := newOperator(t)
			a := o.startWithOffsets(t, f)
			a.expectRefusals()
			o.setEntry(a, a.group+"=allow")
			o.kcoord.Stop()
			o.kcoord.Start()
			a.expectRefusals()
			o.followManual(a)
		})
	}
}
