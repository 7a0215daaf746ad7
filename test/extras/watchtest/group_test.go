//go:build kafka

package watchtest

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// records is the size of a group's topic.
const records = 1000

// group is a group that reads a topic with its own name and one partition.
type group struct {
	t       *testing.T
	id      string
	address rig.Address // for its consumers and tools
}

// newGroup fills a new topic. The group itself does not exist yet.
func newGroup(t *testing.T, b *rig.Broker, name string) group {
	t.Helper()
	return newGroupOn(t, b, name, 1)
}

func newGroupOn(t *testing.T, b *rig.Broker, name string, replicas int16) group {
	t.Helper()
	g := group{t, name + "-" + rand.Text()[:6], b.Direct}
	b.CreateTopic(g.id, 1, replicas)
	client := g.client()
	defer client.Close()
	var all []*kgo.Record
	for range records {
		all = append(all, &kgo.Record{Topic: g.id, Key: []byte("key"), Value: []byte("1")})
	}
	rig.Check(t, client.ProduceSync(t.Context(), all...).FirstErr())
	return g
}

// through returns the group with clients that use another address.
func (g group) through(a rig.Address) group {
	g.address = a
	return g
}

func (g group) client(options ...kgo.Opt) *kgo.Client {
	return g.address.Franz(g.t, append(rig.FranzRetries(), options...)...)
}

// consume lets a member join, commit every tenth record up to an offset, and leave.
func (g group) consume(until int64) {
	g.t.Helper()
	client := g.client(kgo.ClientID("reader"), kgo.ConsumerGroup(g.id), kgo.ConsumeTopics(g.id), kgo.DisableAutoCommit())
	defer client.Close()
	g.read(client, until, func(r *kgo.Record) { rig.Check(g.t, client.CommitRecords(g.t.Context(), r)) })
}

// read calls commit for every tenth record before an offset.
func (g group) read(client *kgo.Client, until int64, commit func(*kgo.Record)) {
	g.t.Helper()
	next := int64(-1)
	rig.Await(g.t, "the records of "+g.id, func() bool {
		for _, r := range client.PollFetches(nil).Records() { //nolint:staticcheck // without a context, it does not wait
			if r.Offset < until && r.Offset%10 == 9 {
				commit(r)
			}
			next = r.Offset + 1
		}
		return next >= until
	})
}

// admin repeats a request of a tool until it succeeds.
func (g group) admin(goal string, request func(*kadm.Client) error) {
	g.t.Helper()
	client := g.client(kgo.ClientID("adminclient-1"))
	defer client.Close()
	rig.Retry(g.t, goal+" of "+g.id, func() error { return request(kadm.NewClient(client)) })
}

// reset sends the same request as kafka-consumer-groups, without the time for a JVM.
func (g group) reset(offsets ...int64) {
	g.t.Helper()
	g.admin("a reset", func(a *kadm.Client) error {
		for ; len(offsets) > 0; offsets = offsets[1:] {
			if err := a.CommitAllOffsets(g.t.Context(), g.id, kadm.Offsets{g.id: {0: {Topic: g.id, At: offsets[0], LeaderEpoch: -1}}}); err != nil {
				return err
			}
		}
		return nil
	})
}

func (g group) delete() {
	g.t.Helper()
	g.admin("the deletion", func(a *kadm.Client) error {
		_, err := a.DeleteGroup(g.t.Context(), g.id)
		return err
	})
}

// offsets returns the committed offsets of the group's topic, by partition.
func (g group) offsets() (all map[int32]int64) {
	g.t.Helper()
	g.admin("the offsets", func(a *kadm.Client) error {
		fetched, err := a.FetchOffsets(g.t.Context(), g.id)
		all = map[int32]int64{}
		for p, o := range fetched[g.id] {
			all[p] = o.At
		}
		return cmp.Or(err, fetched.Error())
	})
	return all
}

func (g group) expectOffset(want int64) {
	g.t.Helper()
	if got := g.offsets(); fmt.Sprint(got) != fmt.Sprint(map[int32]int64{0: want}) {
		g.t.Fatalf("group %s has the offsets %v, want %d", g.id, got, want)
	}
}

// tool runs kafka-consumer-groups for the group.
func (g group) tool(args ...string) {
	g.t.Helper()
	_, err := rig.Tool(g.t, "org.apache.kafka.tools.consumer.group.ConsumerGroupCommand",
		append([]string{"--bootstrap-server", string(g.address), "--group", g.id}, args...)...)
	rig.Check(g.t, err)
}
