//go:build kafka && full

package frameworks

import (
	"fmt"
	"os"
	"testing"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// withBothNamings runs a test with each of Flink's ways of naming transactional ids. The first uses each id once, and finds
// open transactions by their epochs. The second reuses a few ids, and lists their transactions.
func withBothNamings(t *testing.T, start func(*testing.T) *operator, test func(*operator, *flinkJob)) {
	for _, naming := range []string{"INCREMENTING", "POOLING"} {
		t.Run(naming, func(t *testing.T) {
			o := start(t)
			test(o, newFlinkJob(t, naming, o.broker, o.nodes))
		})
	}
}

func newQuorumOperator(t *testing.T) *operator {
	t.Helper()
	broker := rig.Kafka(t)
	o := operatorOf(t, broker, rig.NewQuorum(broker, nil))
	o.nodes.Form()
	return o
}

// The ids wait for each move while the job is down, so they move when it ends its old transactions.
func TestFlinkMovesAfterACrash(t *testing.T) {
	withBothNamings(t, newQuorumOperator, func(o *operator, j *flinkJob) {
		o.leaveToBroker(j, j.ids())
		j.start(maxSubtasks)

		j.crash()
		o.leaveToBroker(j, "")
		o.moveIDs(j, "take")
		j.start(3)
		o.moveAllIDs(j, "take")
		j.awaitCommits("the take")

		o.nodes.Leader().Kill()
		j.awaitCommits("a kill of the leader")
		o.nodes.Start()

		j.crash()
		o.leaveToBroker(j, j.ids())
		o.moveIDs(j, "give-back")
		j.start(2)
		o.moveAllIDs(j, "give-back")
		j.awaitCommits("the give-back")

		j.stopWithSavepoint()
		o.remove(j)
		j.start(1)
		j.finish()
	})
}

// This test and the next two follow the advice of docs/coordinator/adoption.md.
func TestFlinkMovesWhileItRuns(t *testing.T) {
	withBothNamings(t, newOperator, func(o *operator, j *flinkJob) {
		o.leaveToBroker(j, j.ids())
		j.start(2)

		o.leaveToBroker(j, "")
		o.moveIDs(j, "take")
		j.awaitCommits("the take")
		o.moveAllIDs(j, "take")
		j.awaitCommits("the take with --now")

		o.leaveToBroker(j, j.ids())
		o.moveIDs(j, "give-back")
		j.awaitCommits("the give-back")
		o.moveAllIDs(j, "give-back")
		j.awaitCommits("the give-back with --now")

		j.stopWithSavepoint()
		o.remove(j)
		j.start(2)
		j.finish()
	})
}

// Each savepoint names producers of the former owner, so kcoord must answer the repeated commits.
func TestFlinkMovesWhileItIsStopped(t *testing.T) {
	withBothNamings(t, newOperator, func(o *operator, j *flinkJob) {
		o.leaveToBroker(j, j.ids())
		j.start(2)

		j.stopWithSavepoint()
		o.leaveToBroker(j, "")
		o.moveAllIDs(j, "take")
		j.start(2)

		j.stopWithSavepoint()
		o.leaveToBroker(j, j.ids())
		o.moveAllIDs(j, "give-back")
		j.start(2)

		j.stopWithSavepoint()
		o.remove(j)
		j.start(2)
		j.finish()
	})
}

// The broker refuses the commits of a savepoint from before the give-back. A sink with a new uid does not repeat them.
func TestFlinkSavepointOutlivesKcoord(t *testing.T) {
	withBothNamings(t, newOperator, func(o *operator, j *flinkJob) {
		j.start(2)
		j.stopWithSavepoint()
		o.leaveToBroker(j, j.ids())
		o.moveAllIDs(j, "give-back")
		o.remove(j)

		j.launch(2)
		j.awaitLog("InvalidPidMappingException")
		j.process.Kill()

		j.hasNewSink = true
		j.start(2)
		j.finish()
	})
}

// leaveToBroker sets the pattern for new transactional ids that belong to the broker.
func (o *operator) leaveToBroker(j *flinkJob, pattern string) {
	j.t.Helper()
	rig.Check(j.t, os.WriteFile(o.file, fmt.Appendf(nil, "broker.transactional.ids: '%s'\n", pattern), 0o600))
	for _, n := range o.nodes.Nodes {
		n.AwaitReady()
		_, err := n.Admin("config", "reload")
		rig.Check(j.t, err)
	}
}

func (o *operator) moveIDs(j *flinkJob, verb string, flags ...string) (out string) {
	j.t.Helper()
	o.nodes.Do("txns "+verb, func(leader *rig.Node) (err error) {
		out, err = leader.Admin(append([]string{"txns", verb, j.ids(), "--yes"}, flags...)...)
		return err
	})
	return out
}

// moveAllIDs moves the ids with --now, and checks that none is left.
func (o *operator) moveAllIDs(j *flinkJob, verb string) {
	j.t.Helper()
	o.moveIDs(j, verb, "--now")
	rig.Expect(j.t, o.moveIDs(j, verb, "--now"), "There is nothing to move")
}

// remove stops kcoord, and points the job's next start at the broker.
func (o *operator) remove(j *flinkJob) {
	o.nodes.Kill()
	j.servers = []string{string(o.broker.Direct)}
}
