//go:build kafka

package gatewaytest

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kcoord/kcoord/test/rig"
)

// sharedPartitions is the size of a liveGroup's topics. One, two or three members can share them evenly.
const sharedPartitions = 6

// liveGroup is a group whose members use several libraries. They commit all records that they read, and keep a journal.
type liveGroup struct {
	t            *testing.T
	id           string
	subscription string // a topic, or a regular expression that begins with ^
	broker       *rig.Broker
	kcoord       *rig.Cluster
	file         string // the journal

	topics  []string
	members map[string]func() // lets a member leave, by its name
}

// library starts a member, and returns the function that lets it leave.
type library func(g *liveGroup, name string, p rig.Protocol) (leave func())

var libraries = map[string]library{"java": (*liveGroup).startJava, "librdkafka": (*liveGroup).startLibrdkafka, "franz": (*liveGroup).startFranz}

// newLiveGroup starts one gateway or a quorum of three. The group has the test's name, and subscribes to a new topic of
// the same name.
func newLiveGroup(t *testing.T, isQuorum bool) *liveGroup {
	brokers, _ := sharedBrokers()
	id := strings.ReplaceAll(t.Name(), "/", "-")
	g := &liveGroup{t: t, id: id, subscription: id, broker: brokers[0].For(t), members: map[string]func(){}}
	g.addTopic(id)
	if isQuorum {
		g.kcoord = rig.NewQuorum(g.broker, quickRebalances)
		startStatic(g.kcoord)
	} else {
		g.kcoord = rig.Alone(rig.NewGateway(g.broker, quickRebalances))
		g.kcoord.Start()
	}
	g.file = filepath.Join(t.TempDir(), "journal")
	rig.Check(t, os.WriteFile(g.file, nil, 0o600))
	return g
}

// addTopic creates a topic that the members must consume.
func (g *liveGroup) addTopic(name string) {
	g.broker.CreateTopic(name, sharedPartitions, 1)
	g.topics = append(g.topics, name)
}

func memberName(library string, p rig.Protocol) string { return fmt.Sprint(library, "-", p) }

func (g *liveGroup) join(p rig.Protocol, libraryNames ...string) {
	for _, l := range libraryNames {
		g.members[memberName(l, p)] = libraries[l](g, memberName(l, p), p)
	}
}

func (g *liveGroup) leave(p rig.Protocol, libraryNames ...string) {
	for _, l := range libraryNames {
		g.members[memberName(l, p)]()
		delete(g.members, memberName(l, p))
	}
}

func (g *liveGroup) startJava(name string, p rig.Protocol) func() {
	return g.startProgram(name, p, rig.Java(g.t.Context(), rig.Jars(g.t, rig.KafkaVersion), "testdata/Member.java"))
}

func (g *liveGroup) startLibrdkafka(name string, p rig.Protocol) func() {
	python, err := rig.Python(rig.ConfluentKafka)
	rig.Check(g.t, err)
	return g.startProgram(name, p, exec.CommandContext(g.t.Context(), python, "testdata/member.py"))
}

// startProgram passes the member's name, the journal, the bootstrap servers, the group, the protocol and the
// subscription. The member leaves when its input ends.
func (g *liveGroup) startProgram(name string, p rig.Protocol, cmd *exec.Cmd) func() {
	cmd.Args = append(cmd.Args, name, g.file, strings.Join(seeds(g.kcoord), ","), g.id, string(p), g.subscription)
	input, err := cmd.StdinPipe()
	rig.Check(g.t, err)
	process := rig.Background(g.t, name, cmd)
	return func() {
		rig.Check(g.t, input.Close())
		rig.Await(g.t, name+" to exit", func() bool { return !process.Runs() })
		if !cmd.ProcessState.Success() {
			g.t.Fatalf("%s ended with %s", name, cmd.ProcessState)
		}
	}
}

func (g *liveGroup) startFranz(name string, p rig.Protocol) func() {
	file, err := os.OpenFile(g.file, os.O_WRONLY|os.O_APPEND, 0)
	rig.Check(g.t, err)
	note := func(event, topic string, partition int32, offset int64) {
		fmt.Fprintf(file, "%s %s %s-%d %d\n", name, event, topic, partition, offset)
	}
	listener := func(event string) func(context.Context, *kgo.Client, map[string][]int32) {
		return func(_ context.Context, _ *kgo.Client, topics map[string][]int32) {
			for topic, partitions := range topics {
				for _, partition := range partitions {
					note(event, topic, partition, 0)
				}
			}
		}
	}
	options := p.Franz(kgo.ClientID(name), kgo.ConsumerGroup(g.id), kgo.ConsumeTopics(g.subscription), kgo.DisableAutoCommit(), kgo.BlockRebalanceOnPoll(),
		kgo.OnPartitionsAssigned(listener("assigned")), kgo.OnPartitionsRevoked(listener("revoked")), kgo.OnPartitionsLost(listener("lost")))
	if p == rig.Classic {
		options = append(options, kgo.Balancers(kgo.RangeBalancer()), kgo.HeartbeatInterval(heartbeat)) // as the other libraries
	}
	if strings.HasPrefix(g.subscription, "^") {
		options = append(options, kgo.ConsumeRegex())
	}
	client := quorumClient(g.t, g.kcoord, options...)
	ctx, stop := context.WithCancel(g.t.Context())
	var polling sync.WaitGroup
	polling.Go(func() {
		for ; ctx.Err() == nil; client.AllowRebalance() {
			for r := range client.PollFetches(ctx).RecordsAll() {
				if note("read", r.Topic, r.Partition, r.Offset); client.CommitRecords(g.t.Context(), r) == nil {
					note("committed", r.Topic, r.Partition, r.Offset+1)
				}
			}
		}
	})
	leave := sync.OnceFunc(func() {
		stop()
		polling.Wait()
		client.Close()
		file.Close()
	})
	g.t.Cleanup(leave)
	return leave
}

// journal fails the test if the members have seen a fault.
func (g *liveGroup) journal() journal {
	g.t.Helper()
	text, err := os.ReadFile(g.file)
	rig.Check(g.t, err)
	j, err := replay(string(text))
	if err != nil {
		g.t.Fatalf("%v\nthe journal:\n%s", err, text)
	}
	return j
}

// awaitProgress waits until the members share all partitions evenly, and have committed a new record in each. It keeps
// writing records, so that members also read and commit during rebalances.
func (g *liveGroup) awaitProgress() journal {
	g.t.Helper()
	producer, pace := g.broker.Direct.Franz(g.t), time.Tick(200*time.Millisecond)
	defer producer.Close()
	var first kgo.ProduceResults // written since the partitions are balanced
	rig.Retry(g.t, "the members to share the partitions and to commit", func() error {
		<-pace
		j := g.journal()
		imbalance := g.checkBalance(j)
		var records []*kgo.Record
		for _, topic := range g.topics {
			for partition := range int32(sharedPartitions) {
				records = append(records, &kgo.Record{Topic: topic, Partition: partition})
			}
		}
		written := producer.ProduceSync(g.t.Context(), records...)
		rig.Check(g.t, written.FirstErr())
		if imbalance != nil {
			first = nil
			return imbalance
		}
		if first == nil {
			first = written
		}
		for _, w := range first {
			if partition := fmt.Sprint(w.Record.Topic, "-", w.Record.Partition); j.committed[partition] <= w.Record.Offset {
				return fmt.Errorf("%s has not committed record %d of %s", j.owners[partition], w.Record.Offset, partition)
			}
		}
		return nil
	})
	return g.journal()
}

func (g *liveGroup) checkBalance(j journal) error {
	owned := map[string]int{}
	for _, member := range j.owners {
		owned[member]++
	}
	for member := range g.members {
		if share := len(g.topics) * sharedPartitions / len(g.members); owned[member] != share {
			return fmt.Errorf("%s does not own %d partitions: %v", member, share, j.owners)
		}
	}
	return nil
}
