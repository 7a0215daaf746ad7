package upstream

import (
	"cmp"
	"maps"
	"time"

	"github.com/kcoord/kcoord/internal/wait"
)

// changes tracks the topics that clients have changed through kcoord. It tracks each topic until kcoord's cached view of it can
// be trusted again. Topics.mu guards it.
type changes struct {
	count     uint64
	refreshed uint64 // the number of changes that had been made when the latest completed refresh began
	byName    map[string]doubt
	ofAll     doubt // applies to all topics; set by changes whose topic names are unknown
	// deletedAt has the ids of the topics that clients have deleted, or have tried to delete with an unknown outcome.
	deletedAt map[[16]byte]time.Time
	// proven maps the names of topics to their deletions, once a refresh has confirmed them. A refresh can confirm a deletion
	// before the broker answers the client that asked for it. noteDeletion runs after that answer, and finds the topic's id here.
	proven map[string]provenDeletion
}

type provenDeletion struct {
	topic *Topic
	at    time.Time
}

// keepProven is how long kcoord remembers a deletion of a topic after its refreshes have proven that deletion. It is longer than
// clients wait for a response.
const keepProven = time.Minute

// keepDeletions is how long kcoord remembers that a client has deleted a topic. It is longer than transactions usually last,
// because an open transaction delays the removal of the topic's offsets.
const keepDeletions = time.Hour

// SawDeletion reports whether a client has recently deleted a topic through kcoord, or has tried to with an unknown outcome. So
// true proves a deletion only if the brokers also no longer list the topic.
func (t *Topics) SawDeletion(id [16]byte) bool {
	t.mu.RLock()
	defer t.mu.RUnlock()
	_, saw := t.changes.deletedAt[id]
	return saw
}

// REQUIRES: mu held.
func (t *Topics) noteDeletion(name string) {
	topic := cmp.Or(t.byName[name], t.changes.proven[name].topic)
	if m := t.missing[name]; m != nil { // a refresh has already found the topic missing, before the broker answered the client's deletion
		topic = m.topic
	}
	if topic != nil {
		t.changes.deletedAt[topic.ID] = time.Now()
	}
}

// doubt marks a topic that a client has changed, so that lookups do not rely on the cached view. The zero value means that the
// view is trusted.
type doubt struct {
	change uint64    // the number of the latest change
	until  time.Time // set after a deletion: the topic stays distrusted until a refresh that begins at or after this time
}

func (d doubt) after(change uint64, deleted bool) doubt {
	d.change = change
	if deleted {
		d.until = time.Now().Add(fastRefreshes * fastRefresh)
	}
	return d
}

func (c *changes) doubtsName(name string) bool { return c.latest(name) > 0 }

// doubtsID reports whether a lookup by topic id must distrust the cached entry of a topic. It stops returning true sooner than
// doubtsName does, because a new topic can take over the name of a deleted one, but not its id.
func (c *changes) doubtsID(name string) bool { return c.latest(name) > c.refreshed }

func (c *changes) latest(name string) uint64 { return max(c.ofAll.change, c.byName[name].change) }

// refreshStart is the moment at which a refresh began.
type refreshStart struct {
	changes uint64
	at      time.Time
}

func (c *changes) noteRefresh(start refreshStart) {
	hasEnded := func(d doubt) bool { return d.change <= start.changes && !start.at.Before(d.until) }
	c.refreshed = start.changes
	maps.DeleteFunc(c.byName, func(_ string, d doubt) bool { return hasEnded(d) })
	maps.DeleteFunc(c.deletedAt, func(_ [16]byte, at time.Time) bool { return start.at.Sub(at) > keepDeletions })
	maps.DeleteFunc(c.proven, func(_ string, d provenDeletion) bool { return start.at.Sub(d.at) > keepProven })
	if hasEnded(c.ofAll) {
		c.ofAll = doubt{}
	}
}

func (c *changes) endDoubts() {
	c.refreshed, c.ofAll = c.count, doubt{}
	clear(c.byName)
}

// ChangedByName must be called after the broker has changed or deleted topics for a client. It starts a refresh. Until that
// refresh has ended, Find and FindID return nil for these topics.
//
// A broker may respond before its metadata shows the change. A client may delete a topic, create it again and commit to it, and
// this commit must not count for the old topic. So after a deletion, Find returns nil for at least a second.
func (t *Topics) ChangedByName(names []string, deleted bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	c := &t.changes
	c.count++
	for _, name := range names {
		c.byName[name] = c.byName[name].after(c.count, deleted)
		if deleted {
			t.noteDeletion(name)
		}
	}
	wait.Signal(t.b.changed)
}

// Changed is like ChangedByName, but treats all topics as changed. That delays all offset commits, so use it only if the names of
// the changed topics are unknown.
func (t *Topics) Changed(deleted bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	c := &t.changes
	c.count++
	c.ofAll = c.ofAll.after(c.count, deleted)
	wait.Signal(t.b.changed)
}

// isCurrent reports whether the cached topics are up to date: they are not stale, and were refreshed after the latest change by a
// client.
func (t *Topics) isCurrent() bool {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return !t.stale && t.changes.count == t.changes.refreshed
}

func (t *Topics) startRefresh() refreshStart {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return refreshStart{t.changes.count, time.Now()}
}
