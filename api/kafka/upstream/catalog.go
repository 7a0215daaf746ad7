package upstream

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/cluster"
)

// Catalog returns the snapshot of topics from which consumer groups compute their assignments, or nil before the first refresh.
// It does not wait.
func (t *Topics) Catalog() *group.Catalog { return t.catalog.Load() }

// HasIDs reports whether the broker's topics have ids, which consumer groups need. It returns true while the broker's versions
// are unknown.
func (t *Topics) HasIDs() bool {
	const firstWithIDs = 10
	return t.b.Versions() == nil || t.b.supports(kmsg.Metadata, firstWithIDs)
}

// supports reports whether the broker is known to support an API in the given version or a later one.
func (b *Broker) supports(key kmsg.Key, version int16) bool {
	return cluster.MaxVersion(b.Versions(), key) >= version
}

const (
	// maxTopicName is the length of the longest name that Kafka allows.
	maxTopicName = 249
	// catalogWait limits how long UpdateCatalog and RefreshCatalog wait for the broker. If the broker takes longer, a later
	// refresh of the metadata finds the topics.
	catalogWait = time.Second
)

// UpdateCatalog takes the topic names that a group member subscribes to. It asks the broker for those that kcoord does not know,
// because they may be new.
func (t *Topics) UpdateCatalog(ctx context.Context, names []string) {
	var unknown []string
	for _, name := range names {
		if len(name) <= maxTopicName && t.Find([]byte(name)) == nil {
			unknown = append(unknown, name)
		}
	}
	if unknown != nil {
		t.askForCatalog(ctx, &question{names: unknown})
	}
}

// RefreshCatalog asks the broker for all topics, unless it has just listed them.
func (t *Topics) RefreshCatalog(ctx context.Context) { t.askForCatalog(ctx, &question{wantsAll: true}) }

func (t *Topics) askForCatalog(ctx context.Context, q *question) {
	if t.b.Down() != nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, catalogWait)
	defer cancel()
	_ = t.await(ctx, t.b.questions, q) // the next refresh tries again
}

// noteForCatalog records a topic for the next catalog, which is the snapshot of topics that consumer groups assign from. It does
// so if the topic is new or has gained partitions. It ignores a decrease in partitions, because that comes from a broker that
// lags.
func (t *Topics) noteForCatalog(topic *Topic) {
	listed, _ := t.Catalog().ByName(topic.Name)
	if noted, ok := t.catalogChanges[topic.Name]; ok {
		listed = noted
	}
	if topic.ID != ([16]byte{}) && topic.Partitions > 0 && (listed.ID != topic.ID || listed.Partitions < topic.Partitions) {
		t.catalogChanges[topic.Name] = group.Topic(*topic)
	}
}

// noteDeleted records that a topic was deleted. A new topic with the same name stays hidden until the callback OnDeleted has
// succeeded.
//
// REQUIRES: mu held.
func (t *Topics) noteDeleted(name string) {
	t.deleting[name]++
	t.catalogChanges[name] = group.Topic{}
}

// publishCatalog replaces the catalog if topics have changed, or if there is none yet.
func (t *Topics) publishCatalog() {
	previous, version := t.Catalog(), time.Now().UnixMilli() // the version is a timestamp: records store it, so it must keep growing after a restart
	if previous != nil {
		if len(t.catalogChanges) == 0 {
			return
		}
		version = max(version, previous.Version()+1)
	}
	topics := make([]group.Topic, 0, len(t.byName))
	for topic := range previous.All() {
		if _, hasChanged := t.catalogChanges[topic.Name]; !hasChanged {
			topics = append(topics, topic)
		}
	}
	for _, topic := range t.catalogChanges {
		if topic != (group.Topic{}) {
			topics = append(topics, topic)
		}
	}
	t.catalogChanges = map[string]group.Topic{}
	t.catalog.Store(group.NewCatalog(version, topics))
}
