//go:build kafka

package quorumsoak

import (
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kcoord/kcoord/test/helpers/livegroup"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

// Each group has a topic of the same name on broker 1, which no event hits. Services have a Java and a franz-go member,
// which keep running. Jobs have a franz-go member, which stops for changes of their offsets.
var (
	services = []string{"service-classic", "service-consumer"}
	jobs     = []string{"job-classic", "job-consumer"}
)

// plainGroup is a group of consumers without transactions.
type plainGroup struct {
	*livegroup.Group
	o         *operations
	libraries []string
	prefers   rig.Protocol

	joined   rig.Protocol // "" while the members are stopped
	stopFeed func()
}

func (o *operations) startGroups() {
	add := func(id string, p rig.Protocol, libraries ...string) {
		g := &plainGroup{Group: livegroup.Named(o.t, id, rig.OnFirstBroker, o.brokers[0], o.voters), o: o, libraries: libraries, prefers: p}
		g.IsCooperative = len(libraries) > 1
		o.groups = append(o.groups, g)
		g.join()
	}
	for i, p := range rig.Protocols {
		add(services[i], p, "java", "franz")
		add(jobs[i], p, "franz")
	}
}

func (o *operations) group(id string) *plainGroup {
	for _, g := range o.groups {
		if g.ID == id {
			return g
		}
	}
	panic("unknown group " + id)
}

func (g *plainGroup) isRunning() bool { return g.joined != "" }

// protocol is classic while kcoord is downgraded, as docs/coordinator/downgrades.md demands.
func (g *plainGroup) protocol() rig.Protocol {
	if g.o.isDowngraded {
		return rig.Classic
	}
	return g.prefers
}

func (g *plainGroup) join() {
	g.joined = g.protocol()
	g.Join(g.joined, g.libraries...)
	g.stopFeed = g.Feed(2 * time.Second) // moves and checks add more records
}

// start returns when the members run, and have committed in all partitions.
func (g *plainGroup) start() {
	if !g.isRunning() {
		g.join()
		g.AwaitProgress()
		g.NoteRecovery()
	}
}

// stop returns when the members have left.
func (g *plainGroup) stop() {
	if g.isRunning() {
		g.stopFeed()
		g.Leave(g.joined, g.libraries...)
		g.joined = ""
	}
}

// switchProtocols restarts the members that use the wrong protocol for kcoord's version.
func (o *operations) switchProtocols() {
	for _, g := range o.groups {
		if g.isRunning() && g.joined != g.protocol() {
			g.stop()
			g.start()
		}
	}
}

// checkOffsets fails the test if consumers would skip records, with kcoord or after its loss. They must repeat none either,
// unless the journal knows of a loss.
func (o *operations) checkOffsets(g *plainGroup) {
	if !g.isRunning() {
		g.CheckStored(o.offsetsAt(o.front, g.ID, g.ID))
	}
	g.CheckCopy(o.offsetsAt(o.direct, g.ID, g.ID))
	if duplicates := g.Journal().Duplicates; duplicates > 0 {
		o.t.Fatalf("group %s has read %d records again", g.ID, duplicates)
	}
}

// awaitMirror waits until the broker has at least the offsets that kcoord serves now.
func (o *operations) awaitMirror(group, topic string) {
	served := o.offsetsAt(o.front, group, topic)
	rig.Retry(o.t, "the mirror of group "+group, func() error {
		for partition, copied := range o.offsetsAt(o.direct, group, topic) {
			if copied < served[partition] {
				time.Sleep(100 * time.Millisecond)
				return fmt.Errorf("partition %d is at %d of %d", partition, copied, served[partition])
			}
		}
		return nil
	})
}

// offsetsAt returns the committed offsets of a group, as a client sees them.
func (o *operations) offsetsAt(client *kgo.Client, group, topic string) (offsets livegroup.Offsets) {
	rig.Retry(o.t, "the offsets of group "+group, func() error {
		fetched, err := kadm.NewClient(client).FetchOffsets(o.t.Context(), group)
		if errors.Is(err, kerr.GroupIDNotFound) {
			return nil
		}
		for partition := range offsets {
			found, _ := fetched.Lookup(topic, int32(partition))
			offsets[partition] = max(found.At, 0)
		}
		return errors.Join(err, fetched.Error())
	})
	return offsets
}
