package livegroup

import (
	"context"
	_ "embed"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

var (
	//go:embed Member.java
	javaMember []byte
	//go:embed member.py
	pythonMember string
)

// Libraries are the names of all libraries.
var Libraries = []string{"java", "librdkafka", "franz"}

// starters start a member, and return the function that lets it leave.
var starters = map[string]func(g *Group, name string, p rig.Protocol) (leave func()){
	"java": (*Group).startJava, "librdkafka": (*Group).startLibrdkafka, "franz": (*Group).startFranz,
}

// classicHeartbeat is the heartbeat interval of classic members.
const classicHeartbeat = 200 * time.Millisecond

func memberName(library string, p rig.Protocol) string { return fmt.Sprint(library, "-", p) }

// Join starts a member for each library.
func (g *Group) Join(p rig.Protocol, libraries ...string) {
	for _, l := range libraries {
		g.members[memberName(l, p)] = starters[l](g, memberName(l, p), p)
	}
}

// Leave stops members. The test fails if one of them has failed before.
func (g *Group) Leave(p rig.Protocol, libraries ...string) {
	for _, l := range libraries {
		g.members[memberName(l, p)]()
		delete(g.members, memberName(l, p))
	}
}

func (g *Group) startJava(name string, p rig.Protocol) func() {
	settings := []string{"enable.metrics.push=false"}
	if g.IsSteady {
		settings = append(settings, "max.poll.records=1")
	}
	if g.IsCooperative && p == rig.Classic {
		settings = append(settings, "partition.assignment.strategy=org.apache.kafka.clients.consumer.CooperativeStickyAssignor")
	}
	if g.User != "" {
		settings = append(settings, fmt.Sprintf("sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username=%q password=%[1]q;", g.User))
	}
	source := filepath.Join(g.t.TempDir(), "Member.java")
	rig.Check(g.t, os.WriteFile(source, javaMember, 0o600))
	return g.startProgram(name, p, rig.Java(g.t.Context(), rig.Jars(g.t, rig.KafkaVersion), source), settings)
}

func (g *Group) startLibrdkafka(name string, p rig.Protocol) func() {
	python, err := rig.Python(rig.ConfluentKafka)
	rig.Check(g.t, err)
	var settings []string
	if g.IsCooperative && p == rig.Classic {
		settings = append(settings, "partition.assignment.strategy=cooperative-sticky")
	}
	if g.User != "" {
		settings = append(settings, "sasl.username="+g.User, "sasl.password="+g.User)
	}
	return g.startProgram(name, p, exec.CommandContext(g.t.Context(), python, "-c", pythonMember), settings)
}

// startProgram passes the member's name, the journal, the subscription, and settings as NAME=VALUE. The member leaves
// when its input ends.
func (g *Group) startProgram(name string, p rig.Protocol, cmd *exec.Cmd, settings []string) func() {
	settings = append(settings, "bootstrap.servers="+strings.Join(g.kcoord.Seeds(), ","), "group.id="+g.ID, "group.protocol="+string(p),
		"client.id="+name, "enable.auto.commit=false", "auto.offset.reset=earliest")
	if p == rig.Classic {
		settings = append(settings, fmt.Sprint("heartbeat.interval.ms=", classicHeartbeat.Milliseconds()))
	}
	if g.IsStatic {
		settings = append(settings, "group.instance.id="+name)
	}
	if g.User != "" {
		settings = append(settings, "security.protocol=SASL_PLAINTEXT", "sasl.mechanism=PLAIN")
	}
	cmd.Args = append(append(cmd.Args, name, g.file, g.Subscription), settings...)
	input, err := cmd.StdinPipe()
	rig.Check(g.t, err)
	process := rig.Background(g.t, name, cmd)
	g.programs[name] = process
	return func() {
		delete(g.programs, name)
		rig.Check(g.t, input.Close())
		rig.Await(g.t, name+" to exit", func() bool { return !process.Runs() })
		if !cmd.ProcessState.Success() {
			g.t.Fatalf("%s ended with %s", name, cmd.ProcessState)
		}
	}
}

func (g *Group) startFranz(name string, p rig.Protocol) func() {
	file, err := os.OpenFile(g.file, os.O_WRONLY|os.O_APPEND, 0)
	rig.Check(g.t, err)
	note := func(event, topic string, partition int32, offset int64) {
		fmt.Fprintf(file, "%s %s %s-%d %d %d\n", name, event, topic, partition, offset, time.Now().UnixMilli())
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
	client := g.kcoord.Franz(g.t, append(g.franzOptions(name, p),
		kgo.OnPartitionsAssigned(listener("assigned")), kgo.OnPartitionsRevoked(listener("revoked")), kgo.OnPartitionsLost(listener("lost")))...)
	ctx, stop := context.WithCancel(g.t.Context())
	most := 0 // no limit
	if g.IsSteady {
		most = 1
	}
	var polling sync.WaitGroup
	polling.Go(func() {
		for ; ctx.Err() == nil; client.AllowRebalance() {
			records := client.PollRecords(ctx, most).Records()
			for _, r := range records {
				note("read", r.Topic, r.Partition, r.Offset)
			}
			if err := client.CommitRecords(g.t.Context(), records...); err != nil {
				g.t.Logf("group %s: %s: %v", g.ID, name, err)
				continue
			}
			for _, r := range records {
				note("committed", r.Topic, r.Partition, r.Offset+1)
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

func (g *Group) franzOptions(name string, p rig.Protocol) []kgo.Opt {
	options := p.Franz(kgo.ClientID(name), kgo.ConsumerGroup(g.ID), kgo.ConsumeTopics(g.Subscription), kgo.DisableAutoCommit(), kgo.BlockRebalanceOnPoll())
	if p == rig.Classic {
		options = append(options, kgo.HeartbeatInterval(classicHeartbeat))
	}
	if p == rig.Classic && !g.IsCooperative {
		options = append(options, kgo.Balancers(kgo.RangeBalancer()))
	}
	if strings.HasPrefix(g.Subscription, "^") {
		options = append(options, kgo.ConsumeRegex())
	}
	if g.IsStatic {
		options = append(options, kgo.InstanceID(name))
	}
	if g.User != "" {
		options = append(options, kgo.SASL(plain.Auth{User: g.User, Pass: g.User}.AsMechanism()))
	}
	return options
}
