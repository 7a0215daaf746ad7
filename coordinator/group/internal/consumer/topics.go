package consumer

import (
	"encoding/binary"
	"hash/fnv"
	"maps"
	"slices"
	"time"

	"github.com/kcoord/kcoord/coordinator/group/internal/assignor"
	"github.com/kcoord/kcoord/coordinator/group/internal/kind"
)

// maxLag is how long a loaded group waits for the catalog to show the partitions that it has assigned.
const maxLag = 10 * time.Second

// catalogLag tracks whether the catalog is older than the one that a loaded group has used before.
type catalogLag struct {
	highest []partition // the highest assigned partition of each topic that the catalog has not shown yet
	since   time.Time   // when the group first saw a catalog
}

// expectTargets makes a loaded group wait for a catalog that contains its target assignment.
func (g *Group) expectTargets() {
	highest := map[assignor.TopicID]int32{}
	for _, mb := range g.members {
		for topic, numbers := range mb.target {
			highest[topic] = max(highest[topic], numbers[len(numbers)-1])
		}
	}
	for topic, number := range highest {
		g.lag.highest = append(g.lag.highest, partition{topic, number})
	}
	slices.SortFunc(g.lag.highest, partition.compare)
	g.catalog() // the wait begins now if there is a catalog
}

// catalog returns the topics, or nil if they are not known. After a restart or a failover, the catalog may come from a
// broker that lags. So it counts as not known while it lacks assigned partitions. After maxLag they count as deleted.
func (g *Group) catalog() *Catalog {
	cat, lag := g.s.Catalog(), &g.lag
	if cat == nil || lag.highest == nil {
		return cat
	}
	if lag.since.IsZero() {
		lag.since = g.s.Now
	}
	for ; len(lag.highest) > 0 && g.isRecent(lag.since, maxLag); lag.highest = lag.highest[1:] {
		if t, _ := cat.ByID(lag.highest[0].topic); t.Partitions <= lag.highest[0].number {
			return nil
		}
	}
	lag.highest = nil
	return cat
}

// topicScan sums up the subscribed topics in one catalog.
type topicScan struct {
	version    int64 // of the catalog
	isDone     bool  // there was a scan
	isValid    bool  // the group has the same topics as at the scan
	hash       int64
	partitions int
}

// topicsHash returns a number that changes when a subscribed topic is created, grown or deleted. While the topics are
// not known, it returns the stored number. Kafka's number also depends on racks, which no assignor here uses.
func (g *Group) topicsHash(cat *Catalog) int64 {
	if cat == nil {
		g.scan.isDone = false
		return g.meta.MetadataHash
	}
	if g.scan.isDone && g.scan.isValid && g.scan.version == cat.version {
		return g.scan.hash
	}
	g.scan = topicScan{version: cat.version, isDone: true, isValid: true}
	h, buf := fnv.New64a(), make([]byte, 0, 64)
	for name := range g.topics {
		if t, exists := cat.ByName(name); exists {
			buf = append(append(binary.BigEndian.AppendUint32(buf[:0], uint32(t.Partitions)), t.ID[:]...), name...)
			h.Reset()
			_, _ = h.Write(buf)
			g.scan.hash += int64(h.Sum64()) // a sum does not depend on the order
			g.scan.partitions += int(t.Partitions)
		}
	}
	return g.scan.hash
}

// noticeTopics raises the group epoch if a new catalog has changed a subscribed topic.
func (g *Group) noticeTopics(cat *Catalog) {
	if cat != nil && (!g.scan.isDone || g.scan.version != cat.version) && g.topicsHash(cat) != g.meta.MetadataHash {
		g.raiseEpoch(cat, topicsChanged, nil)
	}
}

// regexRefresh remembers when the group's regular expressions were matched against the topics.
type regexRefresh struct {
	askedAt    time.Time // zero if no answer is outstanding
	resolvedAt time.Time
	version    int64 // of the catalog that was used
	hasVersion bool  // false after a load, because catalogs of different processes cannot be compared
}

// minRegexRefresh is the least time between two resolutions for one group, as in Kafka.
const minRegexRefresh = 10 * time.Second

// dueRegexes returns the group's regular expressions if it is time to resolve them.
func (g *Group) dueRegexes(cat *Catalog) []string {
	r := &g.regexes
	if len(g.patterns) == 0 || cat == nil || g.isRecent(r.askedAt, minRegexRefresh) {
		return nil
	}
	if len(g.resolved) > 0 && g.isRecent(r.resolvedAt, minRegexRefresh) {
		return nil
	}
	if len(g.resolved) == len(g.patterns) && r.hasVersion && r.version >= cat.version && g.isRecent(r.resolvedAt, g.s.Config.RegexRefreshInterval) {
		return nil
	}
	r.askedAt = g.s.Now
	return slices.Sorted(maps.Keys(g.patterns))
}

// isRecent reports whether less than a duration has passed since a time. It is false if the clock was set back.
func (g *Group) isRecent(at time.Time, d time.Duration) bool {
	return !g.s.Now.Before(at) && g.s.Now.Before(at.Add(d))
}

// Resolve stores the topics of regular expressions. They come from the catalog with the given version. If the
// node has no memory for them, the group keeps its topics and asks again later.
func (g *Group) Resolve(topics map[string][]string, version int64) {
	if g.regexes.hasVersion && version < g.regexes.version {
		return // a later resolution has overtaken it
	}
	growth := 0
	for regex, names := range topics {
		if g.patterns[regex] > 0 {
			growth += namesBytes(names) - namesBytes(g.resolved[regex])
		}
	}
	if g.s.checkGrowth(kind.Refusal{Group: g.id, Bytes: growth}, len(g.members)) != nil {
		return
	}
	g.regexes = regexRefresh{resolvedAt: g.s.Now, version: version, hasVersion: true}
	cat, cause, isChanged := g.catalog(), topicsChanged, false
	for _, regex := range slices.Sorted(maps.Keys(topics)) {
		names := sortedSet(topics[regex])
		old, wasResolved := g.resolved[regex]
		if g.patterns[regex] == 0 || wasResolved && slices.Equal(old, names) {
			continue
		}
		g.putResolved(regex, names, version)
		if !wasResolved {
			cause, g.s.CheckExpiry = subscriptionChanged, true
		}
		isChanged = isChanged || wasResolved || len(names) > 0 || g.hasUnwantedTarget(cat, regex)
	}
	if !g.Empty() && (isChanged || g.topicsHash(cat) != g.meta.MetadataHash) {
		g.raiseEpoch(cat, cause, nil)
	}
}

// hasUnwantedTarget reports whether a member with this regular expression has a target that is left from its earlier
// subscription.
func (g *Group) hasUnwantedTarget(cat *Catalog, regex string) bool {
	for _, mb := range g.members {
		if mb.regex() != regex {
			continue
		}
		for topic := range mb.target {
			if cat == nil || !g.wants(cat, mb, partition{topic: topic}) {
				return true
			}
		}
	}
	return false
}
