//go:build kafka

package watchtest

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// logStarts has the first offset of each topic. Each has one partition that ends at offset 10, with records that are an hour old.
var logStarts = map[string]int64{"new": 0, "old": 0, "trimmed": 5}

// lagCase is a group, and the answer that all views must give for it.
type lagCase struct {
	name string
	want answer
	// unwatched has the findings of an unwatched group. The default is not-judged, even without lag, because kcoord
	// knows neither the times of its commits nor its resets.
	unwatched string
	isStreams bool // kcoord cannot own the group
	// play creates the group. The function show waits until the kcoord that polls has seen its current state.
	play func(g group, show func())
}

// lastCase is played last. Once it is stuck, the other groups are old enough for all their findings, including wrong ones.
const lastCase = "stuck"

var lagCases = []lagCase{
	{name: "no-members", want: answer{"7", "no-members"}, play: func(g group, show func()) {
		m := g.joinClassic("new")
		m.commit("new", 3)
		show()
		m.leave()
	}},
	{name: "caught-up", want: answer{"0", ""}, play: func(g group, _ func()) {
		g.joinClassic("new").commit("new", 10)
	}},
	{name: "left-topic", want: answer{"0", ""}, play: func(g group, _ func()) {
		m := g.joinClassic("old")
		m.commit("old", 1)
		m.leave()
		g.joinClassic("new").commit("new", 10)
	}},
	{name: "never-commits", want: answer{unknownLag, "not-judged"}, play: func(g group, _ func()) {
		g.joinClassic("new")
	}},
	{name: "lacks-one-offset", want: answer{"2+", "not-judged stuck"}, play: func(g group, _ func()) {
		g.joinClassic("new", "old").commit("new", 8)
	}},
	{name: "beyond-end", want: answer{unknownLag, "not-judged"}, play: func(g group, _ func()) {
		g.joinClassic("new").commit("new", 15)
	}},
	{name: "below-start", want: answer{"5", "lost-records stuck"}, unwatched: "lost-records not-judged", play: func(g group, _ func()) {
		g.joinClassic("trimmed").commit("trimmed", 2)
	}},
	{name: "pattern-left-topic", want: answer{"0", ""}, play: func(g group, _ func()) {
		m := g.joinPair("new.*")
		m.commit("old", 1)
		m.commit("new", 10)
	}},
	{name: "streams-left-topic", want: answer{"0", ""}, isStreams: true, play: func(g group, _ func()) {
		m := g.joinStreams("new")
		m.commit("old", 2)
		m.commit("new", 10)
	}},
	{name: "streams-never-commits", want: answer{unknownLag, "not-judged"}, isStreams: true, play: func(g group, _ func()) {
		g.joinStreams("new")
	}},
	{name: lastCase, want: answer{"6", "stuck"}, play: func(g group, _ func()) {
		g.joinClassic("new").commit("new", 4)
	}},
}

// mode is the way in which a kcoord knows a group.
type mode string

const (
	watched   mode = "watched"
	polled    mode = "polled"
	unwatched mode = "unwatched"
	owned     mode = "owned"
)

// groupID returns the group of a case. All modes except owned share one group of the broker.
func (m mode) groupID(name string) string {
	if m == owned {
		return "owned-" + name
	}
	return name
}

// want returns the answers that a view must give, by group id.
func (m mode) want(view string) map[string]answer {
	answers := map[string]answer{}
	for _, c := range lagCases {
		want := c.want
		switch {
		case m == owned && c.isStreams:
			continue
		case m == unwatched && view == "metrics":
			want = answer{}
		case m == unwatched:
			want.findings = cmp.Or(c.unwatched, "not-judged")
		}
		answers[m.groupID(c.name)] = want
	}
	return answers
}

// TestViewsAgree expects the same lag and findings in each view and mode. It waits a minute for groups to count as stuck.
func TestViewsAgree(t *testing.T) {
	t.Parallel()
	b, nodes := startModes(t)
	for _, c := range lagCases {
		g := group{t, c.name, b.Direct}
		c.play(g, func() { g.history(nodes[polled]) })
		if !c.isStreams {
			c.play(group{t, owned.groupID(c.name), nodes[owned].Address}, func() {})
		}
	}
	nodes[owned].ExpectNothingPassed(t)
	group{t: t, id: lastCase}.history(nodes[polled]) // causes a poll

	rig.Retry(t, "the finding of the last group", func() (err error) {
		for _, m := range []mode{watched, polled, owned} {
			if got := readMetrics(t, nodes[m], nil)[m.groupID(lastCase)]; got.findings != "stuck" {
				err = fmt.Errorf("the %s group has %s", m, got)
			}
		}
		return err
	})
	rig.Retry(t, "the same answers in all views", func() error { // some views are cached
		if wrong := wrongAnswers(t, nodes); len(wrong) > 0 {
			return fmt.Errorf("%d are wrong:\n%s", len(wrong), strings.Join(wrong, "\n"))
		}
		return nil
	})
}

func wrongAnswers(t *testing.T, nodes map[mode]*rig.Node) (lines []string) {
	for m, n := range nodes {
		for view, readView := range views {
			want := m.want(view)
			got := readView(t, n, slices.Sorted(maps.Keys(want)))
			for id := range want {
				if got[id] != want[id] {
					lines = append(lines, fmt.Sprintf("%s group %s, %s: got %s, want %s", m, id, view, got[id], want[id]))
				}
			}
		}
	}
	slices.Sort(lines)
	return lines
}

// startModes starts a broker with the topics of logStarts, and a kcoord for each mode.
func startModes(t *testing.T) (*rig.Broker, map[mode]*rig.Node) {
	session := fmt.Sprint(longSession.Milliseconds())
	kafka := rig.NewSecured(t, 1, brokerSettings(rig.Settings{
		"group.streams.session.timeout.ms": session, "group.streams.max.session.timeout.ms": session, "group.streams.initial.rebalance.delay.ms": "0",
	}).WithSessions(longSession))
	kafka.Start()
	b := kafka.Brokers[0]
	group{t, "any", b.Direct}.offsets() // creates __consumer_offsets

	// The account may read all topics except __consumer_offsets, so its kcoord polls.
	rights := []rig.Right{
		rig.OnGroup("*", kmsg.ACLOperationDescribe), rig.OnTopic("*", kmsg.ACLOperationDescribe), rig.OnTopic("*", kmsg.ACLOperationDescribeConfigs),
		rig.OnCluster(kmsg.ACLOperationDescribe), rig.OnCluster(kmsg.ACLOperationDescribeConfigs),
	}
	for topic, start := range logStarts {
		createOldTopic(t, b, topic, start)
		rights = append(rights, rig.OnTopic(topic, kmsg.ACLOperationRead))
	}
	kafka.Grant(t, "limited", rights...)

	nodes := map[mode]*rig.Node{
		watched:   rig.NewWatch(b, nil),
		polled:    rig.NewWatch(b, b.Login("PLAIN", "limited")),
		unwatched: rig.NewGateway(b, rig.Settings{"watch.enable": "false"}),
		owned:     rig.NewGateway(b, brokerSettings(nil).WithSessions(longSession)),
	}
	for _, n := range nodes {
		n.Start()
		n.AwaitReady()
	}
	nodes[watched].AwaitMetrics("kcoord_watch_complete 1", "kcoord_watch_sampled 0")
	nodes[polled].AwaitMetrics("kcoord_watch_complete 1", "kcoord_watch_sampled 1")
	return b, nodes
}

// createOldTopic writes ten records that are an hour old, and deletes those before an offset.
func createOldTopic(t *testing.T, b *rig.Broker, topic string, start int64) {
	b.CreateTopic(topic, 1, 1)
	client := b.Direct.Franz(t)
	defer client.Close()
	var all []*kgo.Record
	for range 10 {
		all = append(all, &kgo.Record{Topic: topic, Timestamp: time.Now().Add(-time.Hour)})
	}
	rig.Check(t, client.ProduceSync(t.Context(), all...).FirstErr())
	deleted, err := kadm.NewClient(client).DeleteRecords(t.Context(), kadm.Offsets{topic: {0: {Topic: topic, At: start}}})
	rig.Check(t, cmp.Or(err, deleted.Error()))
}
