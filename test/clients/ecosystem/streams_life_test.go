//go:build kafka && full

package ecosystem

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// TestStreamsGroupKeepsTheMemberCheck lets other producers commit to the group of a running application.
func TestStreamsGroupKeepsTheMemberCheck(t *testing.T) {
	c := startCluster(t, "")
	app, kcoord := newMemoryApp(c), rig.Alone(c.kcoord)
	commit := func(id string, m rig.Member, want error) {
		t.Helper()
		m.Group = "sum"
		p := kcoord.NewProducer(id, rig.V1)
		if err := p.SendOffsetOnce(c.kcoord.Address, m, "numbers", 1000); !errors.Is(err, want) {
			t.Fatalf("the commit of %s got %v, want %v", id, err, want)
		}
		p.Abort()
	}
	refusal := kerr.UnsupportedForMessageFormat
	kcoord.Commit("sum", "numbers", 0)
	app.start("streams")
	c.expectOutput(`given-back \(a member has joined it as a streams group`, "groups", "history", "sum")
	c.expectOutput(`Skipped 1 group`, "groups", "take", ".*", "--yes")

	commit("zombie", rig.Member{ID: "gone", Generation: 1}, kerr.UnknownMemberID)
	c.expectOutput(`"gone" is not a member`, "txns", "explain", "zombie")
	commit("stray", rig.Member{}, refusal)
	c.kcoord.CrashAndRestart()
	app.process()
	c.expectOutput(`(?m)^sum +refused (?s:.*)kcoord groups cure sum`, "groups", "member-check")
	c.expectOutput(`(?m)^sum .*commits-refused`, "groups", "list", "-o", "wide")
	c.expectOutput(`Cured group`, "groups", "cure", "sum", "--keep", "--yes")
	c.expectOutput(`cure of refused commits`, "groups", "history", "sum")

	c.expectOutput(`no longer checks`, "groups", "give-back", "sum", "--yes")
	commit("stray", rig.Member{}, nil)
	c.expectOutput(`now checks`, "groups", "take", "sum", "--force", "--yes")
	app.process()
	if !regexp.MustCompile(`"audit".*turned the member check off(?s:.*)"audit".*turned the member check on`).MatchString(c.kcoord.Log()) {
		t.Error("the log lacks the audit lines of the give-back and the take")
	}

	// The cure sets the offsets at the broker. kcoord cannot know who wrote them, so they go back to the start of the log.
	app.stop()
	commit("stray", rig.Member{}, refusal)
	tool := kadm.NewClient(kcoord.Franz(t))
	before, err := tool.FetchOffsets(t.Context(), "sum")
	rig.Check(t, err)
	c.expectOutput(`Cured group`, "groups", "cure", "sum", "--go-back", "--yes")
	if got := kcoord.Offset("sum", "numbers"); got != 0 {
		t.Errorf("the offset is %d after the cure, want 0", got)
	}
	rig.Check(t, tool.CommitAllOffsets(t.Context(), "sum", before.Offsets())) // otherwise the application would add the numbers again
	app.start("classic")
	commit("stray", rig.Member{}, refusal)
	app.process()
}

// memoryApp is testdata/Sum.java with an in-memory store, so that each start has a new transactional id.
type memoryApp struct {
	*cluster
	instance *rig.Process
	sums     *reader
	want     []string
	byKey    [8]int
}

func newMemoryApp(c *cluster) *memoryApp {
	c.broker.CreateTopic("numbers", 1, 1)
	c.broker.CreateTopic("sums", 1, 1)
	return &memoryApp{cluster: c, sums: c.newReader("sums")}
}

func (a *memoryApp) start(protocol string) {
	a.t.Helper()
	classPath, err := rig.JavaClient(rig.KafkaVersion, "kafka-streams")
	rig.Check(a.t, err)
	a.instance = rig.Background(a.t, "Streams", rig.Java(a.t.Context(), classPath, "testdata/Sum.java", a.address, a.t.TempDir(), protocol, "in-memory"))
	a.process()
}

// process writes more numbers, and checks that the application has added each number once.
func (a *memoryApp) process() {
	a.t.Helper()
	from, to := len(a.want), len(a.want)+10
	for n := from; n < to; n++ {
		a.byKey[n%len(a.byKey)] += n
		a.want = append(a.want, fmt.Sprint(a.byKey[n%len(a.byKey)]))
	}
	a.produce("numbers", 1, numbers(from, to))
	expectValues(a.t, "the topic of Streams", a.sums.await(to), a.want)
}

func (a *memoryApp) stop() {
	a.t.Helper()
	rig.Check(a.t, a.instance.Signal(syscall.SIGTERM))
	rig.Await(a.t, "the end of the application", func() bool { return !a.instance.Runs() })
	a.expectOutput(`(?m)^sum +Empty `, "groups", "list")
}

// expectOutput repeats a command until it succeeds, and its output matches a pattern.
func (c *cluster) expectOutput(pattern string, args ...string) {
	c.t.Helper()
	rig.Retry(c.t, strings.Join(args, " "), func() error {
		out, err := c.kcoord.Admin(args...)
		if err != nil || !regexp.MustCompile(pattern).MatchString(out) {
			return errors.Join(fmt.Errorf("the output must match %q:\n%s", pattern, out), err)
		}
		c.t.Log(out)
		return nil
	})
}

// TestStreamsRollbackAndRemoval leaves many unused transactional ids behind. It then follows kcoord's advice.
func TestStreamsRollbackAndRemoval(t *testing.T) {
	c := startCluster(t, "")
	app := newMemoryApp(c)
	downgrade := func(feature string) (string, error) {
		return rig.Tool(t, "org.apache.kafka.tools.FeatureCommand", "--bootstrap-server", c.address, "downgrade", "--feature", feature)
	}
	for _, protocol := range []string{"classic", "classic", "classic", "streams", "streams", "classic"} {
		app.start(protocol)
		app.stop()
	}
	c.expectOutput(`(?s)(sum-\S+: Complete.*){6}`, "txns", "explain", "sum")
	_, err := downgrade("transaction.version=1")
	rig.Check(t, err)
	out, err := downgrade("transaction.version=0")
	if err == nil {
		t.Fatalf("the downgrade has passed:\n%s", out)
	}
	rig.Expect(t, out+err.Error(), "kcoord txns retire PATTERN")
	c.move("txns", "retire", "sum-.*")
	for _, feature := range []string{"transaction.version=0", "streams.version=0"} {
		_, err := downgrade(feature)
		rig.Check(t, err)
	}

	c.kcoord.Stop()
	c.kcoord.Settings["broker.groups"], c.kcoord.Settings["broker.transactional.ids"] = ".*", ".*"
	c.kcoord.Start()
	app.start("classic")
	c.move("groups", "give-back", ".*")
	c.move("txns", "give-back", ".*")
	c.awaitEmptyList("groups", "kcoord")
	c.awaitEmptyList("txns", "kcoord")
	c.kcoord.Stop()
	c.relayToBroker()
	app.process()
}
