// Package livegroup runs Java, librdkafka and franz-go as members of one group, for tests. The members commit all
// records that they read. Their journal shows whether a partition had two owners, or a record was skipped or repeated.
package livegroup

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kcoord/kcoord/test/rig"
)

// partitions is the size of a group's topics. One, two or three members can share them evenly.
const partitions = 6

// Group is a group whose members use several libraries. Changes to its fields apply to members that join later.
type Group struct {
	ID            string
	Subscription  string // a topic, or a regular expression that begins with ^
	IsCooperative bool   // for classic members; otherwise they use the range assignor
	IsStatic      bool
	User          string // for SASL/PLAIN, and also the password; "": no authentication

	t       *testing.T
	broker  *rig.Broker
	kcoord  *rig.Cluster
	file    string // the journal
	topics  []string
	members map[string]func() // lets a member leave, by its name
}

// New returns a group without members. It has the test's name, and subscribes to a new topic of the same name.
func New(t *testing.T, broker *rig.Broker, kcoord *rig.Cluster) *Group {
	id := strings.ReplaceAll(t.Name(), "/", "-")
	g := &Group{
		ID: id, Subscription: id, t: t, broker: broker, kcoord: kcoord, file: filepath.Join(t.TempDir(), "journal"), members: map[string]func(){},
	}
	g.AddTopic(id)
	rig.Check(t, os.WriteFile(g.file, nil, 0o600))
	return g
}

// AddTopic creates a topic that the members must consume.
func (g *Group) AddTopic(name string) {
	g.broker.CreateTopic(name, partitions, 1)
	g.topics = append(g.topics, name)
}

// Journal fails the test if the members have seen a fault.
func (g *Group) Journal() Journal {
	g.t.Helper()
	text, err := os.ReadFile(g.file)
	rig.Check(g.t, err)
	j, err := replay(string(text))
	if err != nil {
		g.t.Fatalf("%v\nthe journal:\n%s", err, text)
	}
	return j
}

// During keeps writing records while a function runs, so that the members read and commit in the meantime.
func (g *Group) During(run func()) {
	producer, stop, stopped := g.broker.Direct.Franz(g.t), make(chan struct{}), make(chan struct{})
	defer producer.Close()
	go func() {
		defer close(stopped)
		for pace := time.Tick(50 * time.Millisecond); ; {
			producer.ProduceSync(g.t.Context(), g.records()...)
			select {
			case <-pace:
			case <-stop:
				return
			}
		}
	}()
	defer func() { close(stop); <-stopped }()
	run()
}

// records returns a new record for each partition.
func (g *Group) records() (records []*kgo.Record) {
	for _, topic := range g.topics {
		for partition := range int32(partitions) {
			records = append(records, &kgo.Record{Topic: topic, Partition: partition})
		}
	}
	return records
}

// AwaitProgress waits until the members share all partitions evenly, and have committed a new record in each. It keeps
// writing records, so that members also read and commit during rebalances.
func (g *Group) AwaitProgress() Journal {
	g.t.Helper()
	producer, pace := g.broker.Direct.Franz(g.t), time.Tick(200*time.Millisecond)
	defer producer.Close()
	var first kgo.ProduceResults // written since the partitions are balanced
	rig.Retry(g.t, "the members to share the partitions and to commit", func() error {
		<-pace
		j := g.Journal()
		imbalance := g.checkBalance(j)
		written := producer.ProduceSync(g.t.Context(), g.records()...)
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
				return fmt.Errorf("%s has not committed record %d of %s", j.Owners[partition], w.Record.Offset, partition)
			}
		}
		return nil
	})
	return g.Journal()
}

func (g *Group) checkBalance(j Journal) error {
	owned := map[string]int{}
	for _, member := range j.Owners {
		owned[member]++
	}
	for member := range g.members {
		if share := len(g.topics) * partitions / len(g.members); owned[member] != share {
			return fmt.Errorf("%s does not own %d partitions: %v", member, share, j.Owners)
		}
	}
	return nil
}
