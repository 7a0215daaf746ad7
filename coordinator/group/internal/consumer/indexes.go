package consumer

// indexes are derived from the members' records, so that a request need not visit all members.
type indexes struct {
	statics   map[string]*member // by instance id
	owners    owners             // counts both assigned partitions and those that are being revoked
	topics    map[string]int     // how many members and resolved regular expressions name a topic
	patterns  map[string]int     // the number of members for each regular expression
	assignors map[string]int     // the number of members that prefer each assignor
	protocols map[string]int     // the number of classic members that support each protocol
	classics  int                // the number of classic members
	settled   int                // members that have reached the target assignment
	names     int                // total length of the members' lists of subscribed topics
	bytes     int                // memory of the members
}

func newIndexes() indexes {
	return indexes{
		statics: map[string]*member{}, owners: owners{bits: map[partition]uint64{}, extra: map[partition]int{}}, topics: map[string]int{},
		patterns: map[string]int{}, assignors: map[string]int{}, protocols: map[string]int{},
	}
}

// These are estimates of memory use, in bytes. They include records and indexes, but not the content of strings. A test compares
// them with the measured use of the Go heap.
const (
	groupBytes     = 2048 // counted only if the group has members
	memberBytes    = 1536
	nameBytes      = 64
	targetBytes    = 128 // for each topic in a member's target
	partitionBytes = 40
)

// infoBytes returns the memory of a member without its partitions. Strings count twice, because they are kept both decoded and
// encoded. The member id counts four times, because it is also part of three record keys.
func infoBytes(id string, in *info) int {
	text := len(in.InstanceID.String) + len(in.RackID.String) + len(in.ClientID) + len(in.ClientHost) + len(in.SubscribedTopicRegex.String)
	for _, p := range protocolsOf(in) {
		text += nameBytes + len(p.Name) + len(p.Metadata)
	}
	return memberBytes + 4*len(id) + 2*text + namesBytes(in.SubscribedTopicNames)
}

func namesBytes(names []string) (size int) {
	for _, name := range names {
		size += nameBytes + 2*len(name)
	}
	return size
}

// count changes counts[key] by the given amount, and deletes the key if its count becomes zero. It reports whether the key was
// added or deleted.
func count[K comparable](counts map[K]int, key K, by int) bool {
	n := counts[key] + by
	if n == 0 {
		delete(counts, key)
		return true
	}
	counts[key] = n
	return n == by
}

// indexInfo adds a member's info to the indexes (by is 1), or removes it (by is -1). The other index methods do the same.
func (g *Group) indexInfo(mb *member, by int) {
	in := &mb.info
	switch {
	case in.InstanceID.Valid && by > 0:
		g.statics[in.InstanceID.String] = mb
	case in.InstanceID.Valid && g.statics[in.InstanceID.String] == mb:
		delete(g.statics, in.InstanceID.String)
	}
	g.indexTopics(in.SubscribedTopicNames, by)
	if mb.regex() != "" {
		count(g.patterns, mb.regex(), by)
	}
	if in.ServerAssignor.Valid {
		count(g.assignors, in.ServerAssignor.String, by)
	}
	if mb.isClassic() {
		g.classics += by
	}
	for _, p := range protocolsOf(in) {
		count(g.protocols, p.Name, by)
	}
	g.names += by * len(in.SubscribedTopicNames)
	g.bytes += by * infoBytes(mb.id, in)
}

func (g *Group) indexTopics(names []string, by int) {
	for _, name := range names {
		if count(g.topics, name, by) {
			g.scan.isValid = false
			g.s.CheckExpiry = g.s.CheckExpiry || by < 0
		}
	}
}

func (g *Group) indexCurrent(mb *member, by int) {
	for _, list := range []holdings{mb.assigned, mb.revoking} {
		for _, h := range list {
			g.owners.count(h.partition, by)
		}
		g.bytes += by * len(list) * partitionBytes
	}
	if mb.isSettled(g.target.AssignmentEpoch) {
		g.settled += by
	}
}

func (g *Group) indexTarget(mb *member, by int) {
	for _, numbers := range mb.target {
		g.bytes += by * (targetBytes + 8*len(numbers))
	}
}

func (g *Group) indexResolved(regex string, by int) {
	if topics, has := g.resolved[regex]; has {
		g.indexTopics(topics, by)
		g.bytes += by * (2*len(regex) + namesBytes(topics))
	}
}
