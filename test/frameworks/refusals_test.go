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
		o.setEntry(a, o.advisedEntry(a))
		a.expectRefusals()
		o.restartAsAdvised(a)
		o.expectRecovery(a)
	})
	inParallel(t, "stopped", frameworks, func(t *testing.T, f framework) {
		a := o.startWithOffsets(t, f)
		a.expectRefusals()
		rig.Expect(t, a.process.Log(), "CommitFailedException.*The coordinator is not aware of this member")
		entry := o.advisedEntry(a)
		a.stop()
		o.setEntry(a, entry)
		a.start()
		o.expectRecovery(a)
	})
	inParallel(t, "new-group", frameworks, func(t *testing.T, f framework) {
		a := newApplication(t, f, o.broker, o.kcoord.Address)
		a.startAsNewGroup()
		a.expectRefusals()
		entry := o.advisedEntry(a)
		o.awaitAdvice(a, "has no offset for .* Set each missing one")
		a.stop()
		o.setEntry(a, entry)
		_, err := o.kcoord.Admin("offsets", "reset", a.group, "--topic", a.group+"-in", "--to-earliest", "--yes")
		rig.Check(t, err)
		a.start()
		o.expectRecovery(a)
	})
	// Micronaut sends the end of the whole poll with each record, so its next commit looks like a retry.
	inParallel(t, "within-a-poll", []framework{micronaut}, func(t *testing.T, f framework) {
		a := o.startWithOffsets(t, f)
		a.write(60 * partitions)
		rig.Await(t, "the first refusals", func() bool { return a.countFailures() >= partitions })
		o.setEntry(a, a.group+"=allow")
		o.restartAsAdvised(a)
		o.expectRecovery(a)
	})
}

func TestExemptionAndRestartOfKcoord(t *testing.T) {
	for _, f := range frameworks {
		t.Run(f.name, func(t *testing.T) {
			o := newOperator(t)
			a := o.startWithOffsets(t, f)
			a.expectRefusals()
			o.setEntry(a, o.advisedEntry(a))
			o.kcoord.Stop()
			o.kcoord.Start()
			a.expectRefusals()
			o.restartAsAdvised(a)
			o.expectRecovery(a)
		})
	}
}
