//go:build kafka && full

package frameworks

import (
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kcoord/kcoord/test/helpers/rig"
	"github.com/kcoord/kcoord/test/helpers/txnworker"
)

const (
	// maxSubtasks is also the number of partitions, so that each subtask has records.
	maxSubtasks = 4
	// quietMetrics drops a warning of each checkpoint, which would fill the log.
	quietMetrics = "-Dorg.slf4j.simpleLogger.log.org.apache.flink.metrics=error"
)

var flinkLibraries = []string{
	logger, "org.apache.flink:flink-clients:2.2.1", "org.apache.flink:flink-connector-base:2.2.1", "org.apache.flink:flink-connector-kafka:5.0.0-2.2",
}

// flinkJob is the job of FlinkCopy.java, and a feed of its input.
type flinkJob struct {
	t            *testing.T
	name, naming string
	servers      []string
	folder       string
	savepoint    string // for the next start
	hasNewSink   bool   // the sink has another uid than at first, so it gets no state
	process      *rig.Process
	commands     io.Writer

	broker        *rig.Broker
	admin         *kadm.Client // bypasses kcoord
	input, output txnworker.Topic
	stopFeed      func() (records int64)
}

func newFlinkJob(t *testing.T, naming string, broker *rig.Broker, kcoord *rig.Cluster) *flinkJob {
	t.Helper()
	j := &flinkJob{t: t, name: strings.ReplaceAll(t.Name(), "/", "."), naming: naming, servers: kcoord.Seeds(), folder: t.TempDir()}
	j.broker, j.admin = broker, kadm.NewClient(broker.Direct.Franz(t))
	site := rig.NewSite(rig.Brokers{broker}, kcoord)
	j.input, j.output = site.CreateTopic(t, j.name+"-in", maxSubtasks), site.CreateTopic(t, j.name+"-out", maxSubtasks)
	var records int64
	var err error
	stop := rig.InBackground(t, func(ctx context.Context) { records, err = j.input.Feed(ctx, 100*time.Millisecond) })
	j.stopFeed = sync.OnceValue(func() int64 {
		stop()
		rig.Check(t, err)
		return records
	})
	return j
}

// ids returns a pattern for the job's transactional ids.
func (j *flinkJob) ids() string { return regexp.QuoteMeta(j.name) + "-.*" }

func (j *flinkJob) launch(subtasks int) {
	j.t.Helper()
	classPath, err := rig.JavaLibraries(flinkLibraries...)
	rig.Check(j.t, err)
	cmd := rig.Java(j.t.Context(), classPath, quietMetrics, "-Djava.io.tmpdir="+j.folder, "-Dfolder="+j.folder, "-Dsavepoint="+j.savepoint,
		"-Dname="+j.name, "-Dnaming="+j.naming, "-Dservers="+strings.Join(j.servers, ","), fmt.Sprint("-Dsubtasks=", subtasks),
		fmt.Sprint("-DsinkUid=output-", j.hasNewSink), fmt.Sprint("-DallowNonRestoredState=", j.hasNewSink), "testdata/FlinkCopy.java")
	j.commands, err = cmd.StdinPipe()
	rig.Check(j.t, err)
	j.process = rig.Background(j.t, "Flink", cmd)
	j.awaitLog("the job is submitted")
}

func (j *flinkJob) start(subtasks int) {
	j.t.Helper()
	j.launch(subtasks)
	j.awaitCommits(fmt.Sprintf("a start with %d subtasks", subtasks))
}

// awaitCommits waits until the job has committed a later record than the input has now, in each partition. An older
// transaction that stays open would hide these records.
func (j *flinkJob) awaitCommits(after string) {
	j.t.Helper()
	j.awaitCopies("commits after "+after, kgo.ReadCommitted(), j.inputEnds())
}

func (j *flinkJob) inputEnds() []int64 {
	j.t.Helper()
	var listed kadm.ListedOffsets
	rig.Retry(j.t, "the ends of the input", func() (err error) { // the broker may not serve the new topic yet
		listed, err = j.admin.ListEndOffsets(j.t.Context(), j.input.Name)
		return errors.Join(err, listed.Error())
	})
	ends := make([]int64, maxSubtasks)
	listed.Each(func(o kadm.ListedOffset) { ends[o.Partition] = o.Offset })
	return ends
}

// awaitCopies waits for the copy of an offset of the input in each partition.
func (j *flinkJob) awaitCopies(goal string, level kgo.IsolationLevel, offsets []int64) {
	j.t.Helper()
	client := j.broker.Direct.Franz(j.t, kgo.ConsumeTopics(j.output.Name), kgo.FetchIsolationLevel(level), kgo.FetchMaxWait(500*time.Millisecond))
	defer client.Close()
	missing := map[string]bool{}
	for partition, offset := range offsets {
		missing[fmt.Sprintf("%d:%d:", partition, offset)] = true
	}
	j.await(goal, func() bool {
		for record := range client.PollFetches(nil).RecordsAll() { //nolint:staticcheck // without a context, franz-go does not wait
			delete(missing, string(record.Value))
		}
		return len(missing) == 0
	})
}

func (j *flinkJob) await(goal string, holds func() bool) {
	j.t.Helper()
	rig.Await(j.t, goal, func() bool {
		if !j.process.Runs() {
			j.t.Fatalf("Flink has exited before %s", goal)
		}
		return holds()
	})
}

// send gives a line to FlinkCopy.java, and waits for the pattern of its response.
func (j *flinkJob) send(line, pattern string) []string {
	j.t.Helper()
	_, err := io.WriteString(j.commands, line+"\n")
	rig.Check(j.t, err)
	return j.awaitLog(pattern)
}

// awaitLog waits for a pattern in the job's log, and returns its submatches.
func (j *flinkJob) awaitLog(pattern string) []string {
	j.t.Helper()
	wanted := regexp.MustCompile(pattern)
	j.await(pattern, func() bool { return wanted.MatchString(j.process.Log()) })
	return wanted.FindStringSubmatch(j.process.Log())
}

// awaitOpenTransactions waits until each subtask has written a record. The checkpoints must have ended.
func (j *flinkJob) awaitOpenTransactions() {
	j.t.Helper()
	j.awaitCopies("open transactions", kgo.ReadUncommitted(), j.inputEnds())
}

// takeSavepoint takes a savepoint that has a transaction of each subtask.
func (j *flinkJob) takeSavepoint(command string) {
	j.t.Helper()
	j.send("end checkpoints", "the checkpoints have ended")
	j.awaitOpenTransactions()
	j.savepoint = j.send(command, `the savepoint is (\S+)\n`)[1]
}

// crash leaves two transactions of each subtask open, like a crash between a checkpoint and its commit. The next start
// must commit the first, and abort the second.
func (j *flinkJob) crash() {
	j.t.Helper()
	j.takeSavepoint("go on")
	j.awaitOpenTransactions()
	j.process.Kill()
}

// stopWithSavepoint leaves no transaction open. The next start repeats a commit of each subtask.
func (j *flinkJob) stopWithSavepoint() {
	j.t.Helper()
	j.takeSavepoint("stop")
	j.process.Kill()
}

// finish checks that each record has one copy, and that no transaction stays open. The broker must own all ids.
func (j *flinkJob) finish() {
	j.t.Helper()
	records := j.stopFeed()
	j.awaitCopies("the last commits", kgo.ReadCommitted(), slices.Repeat([]int64{records - 1}, maxSubtasks))
	j.process.Kill()
	rig.Check(j.t, j.output.Check(j.t.Context(), slices.Repeat([]int64{records}, maxSubtasks)))
	open, err := j.admin.ListTransactions(j.t.Context(), nil, []string{"Ongoing"})
	rig.Check(j.t, err)
	for id := range open {
		if strings.HasPrefix(id, j.name+"-") {
			j.t.Errorf("the transaction of %s is still open", id)
		}
	}
}
