// Package livegroup runs Java, librdkafka and franz-go as members of one group, for tests. The members commit all
// records that they read. Their journal shows whether a partition had two owners, or a record was skipped or repeated.
package livegroup

import (
	"bytes"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// Partitions is the size of a group's topics. One, two or three members can share them evenly.
const Partitions = 6

// shownBytes is how much of the journal a fault shows.
const shownBytes = 16 << 10

// Group is a group whose members use several libraries. Changes to its fields apply to members that join later.
type Group struct {
	ID            string
	Subscription  string // a topic, or a regular expression that begins with ^
	IsCooperative bool   // for classic members; otherwise they use the range assignor
	IsStatic      bool
	IsSteady      bool   // members commit one record at a time, also after a stall
	User          string // for SASL/PLAIN, and also the password; "": no authentication

	t        *testing.T
	broker   *rig.Broker
	kcoord   *rig.Cluster
	file     string // the journal
	journal  Journal
	applied  int // the bytes of the file that are in journal
	topics   []string
	replicas int16

	members  map[string]func()       // lets a member leave, by its name
	programs map[string]*rig.Process // of the members that are processes
}

// New returns a group without members. It has the test's name, and subscribes to a new topic of the same name.
func New(t *testing.T, broker *rig.Broker, kcoord *rig.Cluster) *Group {
	return Named(t, strings.ReplaceAll(t.Name(), "/", "-"), 1, broker, kcoord)
}

// Named is like New, with an id and the number of replicas of the group's topics.
func Named(t *testing.T, id string, replicas int16, broker *rig.Broker, kcoord *rig.Cluster) *Group {
	g := &Group{
		ID: id, Subscription: id, t: t, broker: broker, kcoord: kcoord, file: filepath.Join(t.TempDir(), "journal"), journal: newJournal(),
		replicas: replicas, members: map[string]func(){}, programs: map[string]*rig.Process{},
	}
	g.AddTopic(id)
	rig.Check(t, os.WriteFile(g.file, nil, 0o600))
	return g
}

// AddTopic creates a topic that the members must consume.
func (g *Group) AddTopic(name string) {
	g.broker.CreateTopic(name, Partitions, g.replicas)
	g.topics = append(g.topics, name)
}

// Journal fails the test if the members have seen a fault, or if one has exited.
func (g *Group) Journal() Journal {
	g.t.Helper()
	for name, p := range g.programs {
		if !p.Runs() {
			g.t.Fatalf("group %s: %s has exited", g.ID, name)
		}
	}
	text, err := os.ReadFile(g.file)
	rig.Check(g.t, err)
	complete := text[:bytes.LastIndexByte(text, '\n')+1]
	for line := range bytes.Lines(complete[g.applied:]) {
		g.applied += len(line)
		if err := g.journal.apply(string(line)); err != nil {
			g.t.Fatalf("group %s: %s: %v\nthe journal up to this line:\n%s", g.ID, bytes.TrimSpace(line), err, text[max(0, g.applied-shownBytes):g.applied])
		}
	}
	j := g.journal
	j.Owners = maps.Clone(j.Owners)
	return j
}

// During keeps writing records while a function runs, so that the members read and commit in the meantime.
func (g *Group) During(run func()) {
	defer g.Feed(50 * time.Millisecond)()
	run()
}

// Feed writes a record to each partition at an interval, until the caller or the end of the test stops it.
func (g *Group) Feed(interval time.Duration) (stop func()) {
	producer, stopping := g.broker.Direct.Franz(g.t), make(chan struct{})
	var feeding sync.WaitGroup
	feeding.Go(func() {
		for pace := time.Tick(interval); ; {
			producer.ProduceSync(g.t.Context(), g.records()...)
			select {
			case <-pace:
			case <-stopping:
				return
			case <-g.t.Context().Done():
				return
			}
		}
	})
	return func() {
		close(stopping)
		feeding.Wait()
		producer.Close()
	}
}

// records returns a new record for each partition.
func (g *Group) records() (records []*kgo.Record) {
	for _, topic := range g.topics {
		for partition := range int32(Partitions) {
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
			if partition := fmt.Sprint(w.Record.Topic, "-", w.Record.Partition); j.acknowledged[partition] <= w.Record.Offset {
				return fmt.Errorf("%s has not committed record %d of %s, and is at %d", j.Owners[partition], w.Record.Offset, partition, j.next[partition])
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
		if share := len(g.topics) * Partitions / len(g.members); owned[member] != share {
			return fmt.Errorf("%s does not own %d partitions: %v", member, share, j.Owners)
		}
	}
	return nil
}
