//go:build kafka && full

package frameworks

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kcoord/kcoord/test/helpers/apps"
	"github.com/kcoord/kcoord/test/helpers/rig"
	"github.com/kcoord/kcoord/test/helpers/txnworker"
)

// healthyGroup runs instances of an application that does nothing wrong.
type healthyGroup struct {
	t        *testing.T
	o        *operator
	app      apps.App
	protocol rig.Protocol
	client   *kgo.Client // talks to kcoord
	members  []*rig.Process
	end      int64 // of each partition of the input
}

// eachHealthyGroup runs a scenario for each client, which has the form LIBRARY/PROTOCOL.
func (o *operator) eachHealthyGroup(t *testing.T, name string, clients []string, scenario func(*healthyGroup)) {
	for _, client := range clients {
		t.Run(strings.ReplaceAll(client, "/", "-")+"-"+name, func(t *testing.T) {
			t.Parallel()
			library, protocol, _ := strings.Cut(client, "/")
			group := groupOf(t)
			g := &healthyGroup{t: t, o: o, protocol: rig.Protocol(protocol), client: o.kcoord.Franz(t), app: apps.App{
				Library: library, Kind: protocol, Bootstrap: o.nodes.Seeds(), Name: group, Input: group + "-in", Output: group + "-out",
			}}
			o.broker.CreateTopic(g.app.Input, partitions, 1)
			o.broker.CreateTopic(g.app.Output, partitions, 1)
			scenario(g)
		})
	}
}

// addMember starts an instance, and waits until the group has it.
func (g *healthyGroup) addMember() {
	g.t.Helper()
	app, name := g.app, fmt.Sprint(g.app.Name, "-", len(g.members)+1)
	if app.Kind == apps.Copy {
		app.Settings = rig.Merge(app.Settings, rig.Settings{"consumer.group.protocol": string(g.protocol), "producer.transactional.id": name})
	}
	g.members = append(g.members, rig.Background(g.t, name, app.Command(g.t)))
	g.await("the new member", func() error {
		admin := kadm.NewClient(g.client)
		if g.protocol == rig.Consumer {
			groups, err := admin.DescribeConsumerGroups(g.t.Context(), app.Name)
			return errors.Join(err, g.checkMembers(len(groups[app.Name].Members)))
		}
		groups, err := admin.DescribeGroups(g.t.Context(), app.Name)
		if state := groups[app.Name].State; state != "Stable" {
			return errors.Join(err, fmt.Errorf("the group is in the state %q", state))
		}
		return g.checkMembers(len(groups[app.Name].Members))
	})
}

func (g *healthyGroup) checkMembers(count int) error {
	if count != len(g.members) {
		return fmt.Errorf("the group has %d members, want %d", count, len(g.members))
	}
	return nil
}

// await is like rig.Retry, but ends the test if an instance exits.
func (g *healthyGroup) await(goal string, try func() error) {
	g.t.Helper()
	rig.Retry(g.t, goal, func() error {
		rig.ExpectRunning(g.t, g.members...)
		return try()
	})
}

// write adds a record to each partition of the input.
func (g *healthyGroup) write() {
	g.t.Helper()
	var records []*kgo.Record
	for p := range int32(partitions) {
		records = append(records, &kgo.Record{Topic: g.app.Input, Partition: p, Value: []byte("x")})
	}
	rig.Check(g.t, g.client.ProduceSync(g.t.Context(), records...).FirstErr())
	g.end++
}

// checkOffsets asks for all offsets of the group, as a tool does. So it does not wait for the cure.
func (g *healthyGroup) checkOffsets(want int64) error {
	offsets, err := kadm.NewClient(g.client).FetchOffsets(g.t.Context(), g.app.Name)
	for p := range int32(partitions) {
		if o, has := offsets.Lookup(g.app.Input, p); !has || o.At != want {
			return errors.Join(err, fmt.Errorf("the offsets are %v, want %d", offsets[g.app.Input], want))
		}
	}
	return err
}

// expectProgress writes records until each member has read a new one, and the group has committed them all. It repeats the
// write, because a rebalance can make a commit fail, and the consumers commit only after they have read a record.
func (g *healthyGroup) expectProgress() {
	g.t.Helper()
	first := g.end
	g.write()
	g.await("each member to read and commit", func() error {
		err := g.checkOffsets(g.end)
		for i, m := range g.members {
			if !slices.ContainsFunc(readBy(m), func(r position) bool { return r.offset >= first }) {
				err = fmt.Errorf("member %d has read no new record", i+1)
			}
		}
		if err != nil && g.isIdle() {
			g.write()
		}
		return err
	})
}

// isIdle reports whether each record has been read, and its commit has either succeeded or failed.
func (g *healthyGroup) isIdle() bool {
	isBusy := func(m *rig.Process) bool {
		log := "\n" + m.Log()
		return strings.LastIndex(log, "\nread ") > max(strings.LastIndex(log, "\ncommitted"), strings.LastIndex(log, "\nerror:"))
	}
	read := readBy(g.members...)
	for p := range partitions {
		if !slices.Contains(read, position{p, g.end - 1}) {
			return false
		}
	}
	return !slices.ContainsFunc(g.members, isBusy)
}

type position struct {
	partition int
	offset    int64
}

func readBy(members ...*rig.Process) (read []position) {
	for _, m := range members {
		for line := range strings.Lines(m.Log()) {
			var r position
			if _, err := fmt.Sscanf(line, "read %d %d\n", &r.partition, &r.offset); err == nil {
				read = append(read, r)
			}
		}
	}
	return read
}

// stray sends a transactional commit without a member, which kcoord must refuse.
func (g *healthyGroup) stray(topic string) {
	g.t.Helper()
	p := g.o.nodes.NewProducer(g.app.Name+"-stray", rig.V1)
	g.await("the refusal of the stray producer", func() error {
		err := p.SendOffsetOnce(g.o.kcoord.Address, rig.Member{Group: g.app.Name}, topic, 1000)
		if errors.Is(err, kerr.UnsupportedForMessageFormat) {
			return nil
		}
		return errors.Join(errors.New("the commit was not refused for its missing member"), err)
	})
	p.Abort()
	g.o.awaitFinding(g.t, g.app.Name)
}

// keep cures the group while its members run.
func (g *healthyGroup) keep() {
	g.t.Helper()
	g.o.runCure(g.t, g.app.Name, "--keep")
	g.expectProgress()
	g.o.awaitEndOfFinding(g.t, g.app.Name)
}

// startReader starts a plain consumer at offset 1. It reads offset 0 only if it mistakes an error for a missing offset.
func (g *healthyGroup) startReader() {
	g.t.Helper()
	g.write()
	var offsets kadm.Offsets
	for p := range int32(partitions) {
		offsets.AddOffset(g.app.Input, p, 1, -1)
	}
	g.await("the first offsets", func() error { return kadm.NewClient(g.client).CommitAllOffsets(g.t.Context(), g.app.Name, offsets) })
	g.addMember()
	g.expectProgress()
}

// expectAllRead checks that the members of startReader's group have skipped no record, and have not reset an offset.
func (g *healthyGroup) expectAllRead() {
	g.t.Helper()
	read := readBy(g.members...)
	for p := range partitions {
		for offset := range g.end {
			if got, want := slices.Contains(read, position{p, offset}), offset > 0; got != want {
				g.t.Fatalf("offset %d of partition %d was read: %t, want %t", offset, p, got, want)
			}
		}
	}
	g.t.Logf("of %d records, none is skipped and %d are repeated", (g.end-1)*partitions, int64(len(read))-(g.end-1)*partitions)
}

// copyBesideStray lets an exactly-once loop go through a refusal, a rebalance and the cure.
func (g *healthyGroup) copyBesideStray() {
	g.app.Kind = apps.Copy
	g.addMember()
	g.expectProgress()
	g.stray(g.app.Input)
	g.expectProgress() // afterwards, a transaction has written each offset
	g.addMember()
	g.expectProgress()
	g.keep()
	output := txnworker.Topic{Broker: string(g.o.broker.Direct), Name: g.app.Output, Partitions: partitions}
	rig.Check(g.t, output.Check(g.t.Context(), slices.Repeat([]int64{g.end}, partitions)))
}

// withSettings lists the clients whose exactly-once loop can use auto-commits and both protocols.
var withSettings = []string{"java/classic", "java/consumer", "librdkafka/classic", "librdkafka/consumer"}

// TestStrayBesideExactlyOnce leaves out aiokafka, which cannot name a member.
func TestStrayBesideExactlyOnce(t *testing.T) {
	o := newOperator(t)
	o.eachHealthyGroup(t, "manual", slices.Concat(withSettings, []string{"franz-go/classic"}), (*healthyGroup).copyBesideStray)
	o.eachHealthyGroup(t, "auto-commit", withSettings, func(g *healthyGroup) {
		g.app.Settings = rig.Settings{"consumer.enable.auto.commit": "true", "consumer.auto.commit.interval.ms": "100"}
		g.copyBesideStray()
	})
}

func TestStrayBesidePlainConsumers(t *testing.T) {
	o := newOperator(t)
	clients := slices.Concat(withSettings, []string{"franz-go/classic", "franz-go/consumer", "aiokafka/classic"})
	o.eachHealthyGroup(t, "other-topic", clients, func(g *healthyGroup) {
		g.startReader()
		g.stray(g.app.Output)
		g.expectProgress()
		g.addMember()
		g.expectProgress()
		g.expectAllRead()
	})
	o.eachHealthyGroup(t, "own-topic", clients, func(g *healthyGroup) {
		g.startReader()
		g.stray(g.app.Input)
		committed, logged := g.end, len(g.members[0].Log())
		g.write()
		g.await("a refused commit", func() error {
			if log := "\n" + g.members[0].Log()[logged:]; !strings.Contains(log, "\nerror:") {
				return fmt.Errorf("the consumer has printed:%s", log)
			}
			return nil
		})
		g.addMember()
		g.write()
		rig.Check(g.t, g.checkOffsets(committed))
		if read := readBy(g.members[1]); len(read) > 0 {
			g.t.Errorf("the new member has read %v before the cure", read)
		}
		g.keep()
		g.expectAllRead()
	})
}
