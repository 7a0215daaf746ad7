package simulation

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"time"

	"pgregory.net/rapid"

	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/group/state"
	"github.com/kcoord/kcoord/coordinator/machine"
	"github.com/kcoord/kcoord/coordinator/shard/shardtest"
)

const (
	groupID  = "g"
	interval = time.Second  // between heartbeats
	timeout  = 8 * interval // of sessions and of rebalances
)

// padding lists so many names without a topic that the coordinator computes assignments in the background.
var padding = func() (names []string) {
	for i := range 4100 {
		names = append(names, fmt.Sprintf("z%04d", i))
	}
	return names
}()

// partition is a partition of one incarnation of a topic.
type partition struct {
	topic string
	id    [16]byte
	index int32
}

func (p partition) String() string { return fmt.Sprintf("%s#%d-%d", p.topic, p.id[0], p.index) }

type partitions map[partition]bool

func (s partitions) sorted() []partition {
	return slices.SortedFunc(maps.Keys(s), func(a, b partition) int {
		return cmp.Or(cmp.Compare(a.id[0], b.id[0]), cmp.Compare(a.index, b.index))
	})
}

func (s partitions) within(other partitions) bool {
	for p := range s {
		if !other[p] {
			return false
		}
	}
	return true
}

// world is the coordinator with everything around it.
type world struct {
	*shardtest.Harness[group.Request, state.Record, group.Response, group.Effect]
	t           *rapid.T
	config      group.Config
	random      *rand.ChaCha8 // of the coordinator
	choices     *rand.Rand
	padding     []string // of the client in the first slot
	classic     []bool   // a new client picks from these whether it uses the classic protocol
	cooperative bool     // classic clients keep their partitions during a rebalance

	topics  map[string]group.Topic
	names   map[[16]byte]string // also of deleted topics
	version int64               // counts the changes of topics
	catalog *group.Catalog      // nil until a new coordinator has learned the topics

	clients    [4]*client // nil: not running
	started    int
	requests   int
	callbacks  map[string]func(group.Response) // by request name
	background []group.Request                 // results on their way to the coordinator

	claims  []*claim
	offsets map[string]int64 // acknowledged, by topic name and partition
}

func newWorld(t *rapid.T, classic ...bool) *world {
	w := &world{
		t: t, classic: classic, random: rand.NewChaCha8([32]byte{}), choices: rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 0)),
		topics: map[string]group.Topic{}, names: map[[16]byte]string{},
		callbacks: map[string]func(group.Response){}, offsets: map[string]int64{},
	}
	w.cooperative, w.padding = pick(w, true, false), pick(w, nil, nil, nil, padding)
	w.config = group.Config{
		MaxSessionTimeout: time.Hour, MaxSize: 100, Retention: 24 * time.Hour, RetentionCheckInterval: time.Minute,
		Consumer: group.ConsumerConfig{
			Enabled: true, MaxSize: 100, Assignors: []string{"uniform", "range"}, RegexRefreshInterval: 10 * time.Minute,
			Migration: pick(w, group.MigrateBidirectional, group.MigrateBidirectional, group.MigrateUpgrade),
			Settings: group.ConsumerSettings{
				SessionTimeout: timeout, HeartbeatInterval: interval, AssignmentInterval: pick(w, 0, interval),
			},
		},
	}
	w.Harness = shardtest.New(shardtest.Options[group.Request, state.Record, group.Response, group.Effect]{
		Index: state.Index, Codec: &state.Codec{},
		New: func() machine.Machine[group.Request, state.Record, group.Response, group.Effect] {
			return group.New(w.config, group.Env{Rand: w.random, Catalog: func() *group.Catalog { return w.catalog }})
		},
	})
	w.Show = func(group.Response) string { return "" }
	w.Replied = func(name string, resp group.Response, err error) {
		if err != nil {
			t.Fatalf("request %s failed: %v", name, err)
		}
		w.callbacks[name](resp)
	}
	w.Effect = func(e group.Effect) {
		switch e := e.(type) {
		case group.Assign:
			w.background = append(w.background, e.Run())
		case group.Check:
			w.send(e, func(group.Response) {})
		}
	}
	w.growTopic("a", 4)
	w.learnTopics()
	return w
}

// pick chooses evenly. The generators of rapid prefer the first values, and would seldom combine several faults.
func pick[T any](w *world, from ...T) T { return from[w.choices.IntN(len(from))] }

func (w *world) logf(format string, args ...any) {
	w.t.Helper()
	w.t.Logf("%s: "+format, append([]any{w.Now.Sub(shardtest.Start)}, args...)...)
}

// send hands a request to the shard. The reply follows when the records before it are durable.
func (w *world) send(req group.Request, reply func(group.Response)) {
	w.requests++
	name := fmt.Sprint(w.requests)
	w.callbacks[name] = reply
	w.Ask(name, req)
}

// call sends a request and waits for its response.
func call[Resp any](w *world, req group.Request) Resp {
	var resp group.Response
	w.send(req, func(r group.Response) { resp = r })
	w.Sync()
	if resp == nil {
		w.t.Fatalf("no response to %+v", req)
	}
	return resp.(Resp)
}

// crash loses the records that are not durable, all requests in flight, and the catalog.
func (w *world) crash() {
	w.logf("the coordinator crashes")
	w.Crash()
	w.catalog, w.background = nil, nil
	for _, c := range w.running() {
		if c.receive == nil {
			c.disconnect()
		}
	}
}

func (w *world) running() []*client {
	return slices.DeleteFunc(slices.Clone(w.clients[:]), func(c *client) bool { return c == nil })
}

func (w *world) learnTopics() {
	if w.catalog == nil || w.catalog.Version() != w.version {
		w.catalog = group.NewCatalog(w.version, slices.SortedFunc(maps.Values(w.topics), func(a, b group.Topic) int {
			return strings.Compare(a.Name, b.Name)
		}))
	}
}

// growTopic adds partitions to a topic, which it creates if necessary.
func (w *world) growTopic(name string, by int32) {
	w.Sync()
	t, exists := w.topics[name]
	if !exists {
		t = group.Topic{Name: name, ID: [16]byte{byte(len(w.names) + 1)}}
	}
	t.Partitions += by
	w.topics[name], w.names[t.ID] = t, name
	w.logf("topic %s#%d has %d partitions", name, t.ID[0], t.Partitions)
	w.topicsChanged()
}

func (w *world) deleteTopic(name string) {
	w.Sync()
	w.logf("topic %s is deleted", name)
	delete(w.topics, name)
	w.topicsChanged()
}

func (w *world) topicsChanged() {
	w.version++
	if w.catalog != nil {
		w.learnTopics()
	}
	for _, c := range w.running() {
		c.refresh()
	}
}

func (w *world) exists(p partition) bool { return w.topics[p.topic].ID == p.id }

// matching returns the names of the topics that match a regular expression.
func (w *world) matching(regex string) []string {
	if regex == "" {
		return nil
	}
	re := regexp.MustCompile("^(" + regex + ")$")
	return slices.DeleteFunc(slices.Sorted(maps.Keys(w.topics)), func(name string) bool { return !re.MatchString(name) })
}

// partitionsOf returns the partitions of the named topics that exist.
func (w *world) partitionsOf(names []string) partitions {
	all := partitions{}
	for _, name := range names {
		for i := range w.topics[name].Partitions {
			all[partition{name, w.topics[name].ID, i}] = true
		}
	}
	return all
}

// resolve does what the handler of a heartbeat does with the regular expressions in the reply.
func (w *world) resolve(regexes []string) {
	if len(regexes) == 0 || w.catalog == nil {
		return
	}
	r := group.ResolveRegex{Group: groupID, Topics: map[string][]string{}, Version: w.version}
	for _, regex := range regexes {
		r.Topics[regex] = w.matching(regex)
	}
	w.background = append(w.background, r)
}

// finishBackground delivers or loses one result of the work in the background.
func (w *world) finishBackground(i int, lost bool) {
	r := w.background[i]
	w.background = slices.Delete(w.background, i, i+1)
	w.logf("%T, lost: %t", r, lost)
	if !lost {
		w.send(r, func(group.Response) {})
	}
}
