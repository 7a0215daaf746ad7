package consumer

import (
	"encoding/binary"
	"hash/fnv"
	"maps"
	"slices"
	"time"

	"github.com/kcoord/kcoord/coordinator/group/internal/assignor"
	"github.com/kcoord/kcoord/coordinator/group/internal/kind"
	"github.com/kcoord/kcoord/internal/topicregex"
)

// maxLag is how long a newly loaded group waits for assigned partitions that are missing from the catalog of topics. After this
// time, those partitions count as deleted.
const maxLag = 10 * time.Second

// catalogLag tracks whether the current catalog of topics is older than the catalog that the group used before it was loaded.
type catalogLag struct {
	highest []partition // the highest assigned partition of each topic; the list shrinks as catalogs confirm that these partitions exist
	since   time.Time   // when the group first saw a catalog
}

// expectTargets makes a newly loaded group wait until the catalog of topics lists all partitions of the group's target
// assignment.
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
	g.catalog() // starts the maxLag timeout if the cluster's topics are already known
}

// catalog returns the topics, or nil if they are not known. After a restart or a failover, the catalog may come from a broker
// that lags. So catalog also returns nil while partitions that the group has assigned are missing from it. After maxLag, these
// partitions count as deleted.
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

// topicScan summarizes the group's subscribed topics, as one catalog lists them.
type topicScan struct {
	version    int64 // version of the scanned catalog
	isDone     bool  // the topics have been scanned
	isValid    bool  // the group's subscribed topics have not changed since the scan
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
	askedAt    time.Time // when a reply last asked the caller to match the expressions; zero if no result is outstanding
	resolvedAt time.Time
	// attempts is empty after the group is loaded, because no record stores it. Each attempt contains the version of a catalog of
	// topics, and these versions have no meaning in another process.
	attempts map[string]attempt // by expression
	oldest   int64              // the lowest version in attempts
}

// attempt is the latest attempt to resolve a regular expression.
type attempt struct {
	version   int64 // version of the catalog that was searched
	isTooSlow bool
}

func (r *regexRefresh) note(regex string, a attempt) {
	if r.attempts == nil {
		r.attempts = map[string]attempt{}
	}
	r.attempts[regex] = a
}

// minRegexRefresh is the least time before a group's regular expressions are matched against the topics again, as in Kafka.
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
	if len(r.attempts) == len(g.patterns) && r.oldest >= cat.version && g.isRecent(r.resolvedAt, g.s.Config.RegexRefreshInterval) {
		return nil
	}
	r.askedAt = g.s.Now
	return slices.Sorted(maps.Keys(g.patterns))
}

// isRecent reports whether the given time is less than d ago. It returns false for a time in the future, as after the clock was
// set back.
func (g *Group) isRecent(at time.Time, d time.Duration) bool {
	return !g.s.Now.Before(at) && g.s.Now.Before(at.Add(d))
}

// checkSpeed refuses a regular expression if matching it has timed out and has never succeeded. Without this error, a member that
// subscribes with the expression would never get a partition, and would not learn why.
func (g *Group) checkSpeed(regex string) *Failure {
	if _, isResolved := g.resolved[regex]; isResolved || !g.regexes.attempts[regex].isTooSlow {
		return nil
	}
	err := topicregex.Error{Pattern: regex, Description: "matching the cluster's topics takes too long; use a simpler expression"}
	return &Failure{invalidRegularExpression, err.Error()}
}

// Resolve stores the matching topics of some regular expressions. The argument version identifies the catalog of topics that was
// searched. tooSlow lists the expressions whose matching has timed out; they keep their previous topics. If the node has no
// memory for the new topics, Resolve stores nothing, and a later heartbeat reply lists the expressions again.
func (g *Group) Resolve(topics map[string][]string, tooSlow []string, version int64) {
	isWanted := func(regex string) bool { // the group may already have a result from a newer catalog
		return g.patterns[regex] > 0 && version >= g.regexes.attempts[regex].version
	}
	growth := 0
	for regex, names := range topics {
		if isWanted(regex) {
			growth += namesBytes(names) - namesBytes(g.resolved[regex])
		}
	}
	if g.s.checkGrowth(kind.Refusal{Group: g.id, Bytes: growth}, len(g.members)) != nil {
		return
	}
	g.regexes.askedAt, g.regexes.resolvedAt = time.Time{}, g.s.Now
	for _, regex := range tooSlow {
		if isWanted(regex) {
			g.regexes.note(regex, attempt{version, true})
		}
	}
	cat, cause, isChanged := g.catalog(), topicsChanged, false
	for _, regex := range slices.Sorted(maps.Keys(topics)) {
		if !isWanted(regex) {
			continue
		}
		g.regexes.note(regex, attempt{version: version})
		names := sortedSet(topics[regex])
		old, wasResolved := g.resolved[regex]
		if wasResolved && slices.Equal(old, names) {
			continue
		}
		g.putResolved(regex, names, version)
		if !wasResolved {
			cause, g.s.CheckExpiry = subscriptionChanged, true
		}
		isChanged = isChanged || wasResolved || len(names) > 0 || g.hasUnwantedTarget(cat, regex)
	}
	g.regexes.oldest = version
	for _, a := range g.regexes.attempts {
		g.regexes.oldest = min(g.regexes.oldest, a.version)
	}
	if !g.Empty() && (isChanged || g.topicsHash(cat) != g.meta.MetadataHash) {
		g.raiseEpoch(cat, cause, nil)
	}
}

// hasUnwantedTarget reports whether a member with this regular expression still has topics of its earlier subscription in its
// target assignment.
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
