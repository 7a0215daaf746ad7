package upstream

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/kcoord/kcoord/coordinator/group"
)

// If this many refreshes of all topics in a row lack a known topic, kcoord asks the broker for that topic by name.
const (
	confirmAfter        = 2
	confirmAfterNoTopic = 5 // if the responses contain no topics at all
)

// deniedPause is how many refreshes pass before kcoord asks again for a topic that its account may not describe. The pause exists
// because the broker logs each denied request.
const deniedPause = 30

// Topic is one of the broker's topics.
type Topic struct {
	Name       string
	ID         [16]byte // zero if the broker has no topic ids
	Partitions int32
}

// Has reports whether the topic has a partition with this number.
func (t *Topic) Has(partition int32) bool { return partition >= 0 && partition < t.Partitions }

// Topics is a view of the broker's topics. Find and FindID never wait. If they return nil, call Ask to query the broker. Then get
// the topic from Asked or AskedID.
type Topics struct {
	b       *Broker
	catalog atomic.Pointer[group.Catalog]

	mu      sync.RWMutex
	byName  map[string]*Topic
	byID    map[[16]byte]*Topic
	stale   bool // the view is older than MaxAge, or was never filled
	changes changes
	// deleting contains the names of deleted topics until OnDeleted has succeeded for them. Meanwhile, lookups hide a new topic
	// with such a name. Topics with the same name can be deleted several times, so the map counts the deletions of each name.
	deleting map[string]int

	verification verification

	// Only Broker.run uses the following fields. The exceptions are down and missing, which are guarded by mu.
	cluster     string
	refreshed   time.Time
	down        error // the error of the latest refresh, or nil
	missing     map[string]*missingTopic
	connections int     // counts the connections over which the view was refreshed
	listing     listing // describes the response to the latest refresh
	// refreshTook is the duration of the latest successful refresh.
	refreshTook time.Duration
	// catalogChanges contains the changes for the next catalog, by name. A deleted topic is the zero value.
	catalogChanges map[string]group.Topic
}

// missingTopic is a known topic that the latest Metadata responses for all topics did not contain. A topic also counts as missing
// if a response gives it a new id, and the live brokers do not confirm that id.
type missingTopic struct {
	topic     *Topic
	since     time.Time
	responses int     // how many refreshes in a row have lacked the topic; set to -deniedPause when the broker denies access to it
	lastSeen  listing // describes the latest refresh before the topic vanished
}

// listing describes a response about all topics.
type listing struct {
	connection      int
	isEmpty         bool
	hasOffsetsTopic bool
}

// isIncomplete compares l with an earlier listing, and reports whether the broker seems to have lost its metadata. That happens
// in a cluster with ZooKeeper: a restarted broker lists no topics until the controller has sent them.
func (l listing) isIncomplete(earlier listing) bool {
	hasLostOffsetsTopic := earlier.hasOffsetsTopic && !l.hasOffsetsTopic
	mayHaveRestarted := l.connection != earlier.connection
	return hasLostOffsetsTopic || (l.isEmpty && mayHaveRestarted)
}

func (t *Topics) init(b *Broker) {
	t.changes = changes{byName: map[string]doubt{}, deletedAt: map[[16]byte]time.Time{}, proven: map[string]provenDeletion{}}
	t.verification.askedAt = map[string]time.Time{}
	t.b, t.stale, t.catalogChanges = b, true, map[string]group.Topic{}
	t.byName, t.byID, t.missing, t.deleting = map[string]*Topic{}, map[[16]byte]*Topic{}, map[string]*missingTopic{}, map[string]int{}
}

// Find returns the topic with a name. If it returns nil, the broker must be asked.
func (t *Topics) Find(name []byte) *Topic {
	t.mu.RLock()
	defer t.mu.RUnlock()
	topic := t.byName[string(name)]
	if t.stale || topic == nil || t.changes.doubtsName(topic.Name) {
		return nil
	}
	return topic
}

// FindID returns the topic with an id. If it returns nil, the broker must be asked.
func (t *Topics) FindID(id [16]byte) *Topic {
	t.mu.RLock()
	defer t.mu.RUnlock()
	topic := t.byID[id]
	if t.stale || topic == nil || t.changes.doubtsID(topic.Name) {
		return nil
	}
	return topic
}

// Asked returns a topic after a successful Ask for its name, or nil if it does not exist.
func (t *Topics) Asked(name string) *Topic {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.byName[name]
}

// AskedID returns a topic after a successful Ask for its id, or nil if it does not exist.
func (t *Topics) AskedID(id [16]byte) *Topic {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.byID[id]
}
