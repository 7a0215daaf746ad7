package assignor

import (
	"cmp"
	"slices"
)

// maxPasses is the most times that the balancer visits each topic. Kafka has the same limit.
const maxPasses = 16

// balancer completes a plan whose members have different subscriptions. It works on one topic at a time.
type balancer struct {
	*plan
	load []int32 // the number of partitions of each member
	// ranks has a heap for each cohort (members with equal subscriptions), which orders the members by their number of
	// partitions. An entry is stale once that number has changed. After the balancer has finished a topic, each member has an
	// up-to-date entry again.
	ranks []rankHeap

	// The following fields describe the current topic.
	heads   rankHeap // the lowest rank of each cohort (members with equal subscriptions) that subscribes to the topic
	takers  []member // the least loaded subscribers, which take partitions in turn
	turn    int      // index of the next taker
	changed []member // members that need a new entry in ranks; may have duplicates
}

func newBalancer(p *plan, load []int32) *balancer {
	b := &balancer{plan: p, load: load, ranks: make([]rankHeap, len(p.cohorts))}
	for m, c := range p.cohortOf {
		b.ranks[c].push(b.rank(member(m)))
	}
	return b
}

func (b *balancer) run() {
	// Assign first the topics that have the most partitions per subscriber, because there is the least choice of owners for them.
	topics := slices.Clone(b.topics)
	slices.SortStableFunc(topics, func(x, y *topic) int {
		return cmp.Or(cmp.Compare(len(y.owners)*x.subscribers, len(x.owners)*y.subscribers), cmp.Compare(x.subscribers, y.subscribers))
	})
	for _, t := range topics {
		b.assignFree(t)
	}
	for visits, unchanged := 0, 0; visits < maxPasses*len(topics) && unchanged < len(topics); visits++ {
		if b.level(topics[visits%len(topics)]) {
			unchanged = 0
		}
		unchanged++
	}
}

// assignFree gives each partition without an owner to the least loaded subscriber.
func (b *balancer) assignFree(t *topic) {
	if !slices.Contains(t.owners, nobody) {
		return
	}
	b.begin(t)
	for n, m := range t.owners {
		if m == nobody {
			b.give(t, n)
		}
	}
	b.end()
}

// giver is a member with its partitions of one topic, in ascending order.
type giver struct {
	rank       rank // the member's rank before balancer.level moved any partition of the topic
	partitions []int
}

// level moves partitions from the most loaded owners to the least loaded subscribers, until their loads differ by at most one.
// Owners with equal loads take turns, and each gives up its highest partition. level reports whether a partition moved.
func (b *balancer) level(t *topic) (moved bool) {
	if b.isLevel(t) {
		return false
	}
	b.begin(t)
	defer b.end()
	var round []giver
	for waiting := b.givers(t); len(round)+len(waiting) > 0; {
		for len(waiting) > 0 && (len(round) == 0 || waiting[0].rank.load() == b.load[round[0].rank.member()]) {
			round, waiting = append(round, waiting[0]), waiting[1:]
		}
		next := round[:0]
		for _, g := range round {
			m, last := g.rank.member(), len(g.partitions)-1
			if b.load[m]-b.load[b.taker()] <= 1 {
				return true
			}
			b.give(t, g.partitions[last])
			b.load[m]--
			b.changed = append(b.changed, m)
			if last > 0 {
				next = append(next, giver{g.rank, g.partitions[:last]})
			}
		}
		round = next
	}
	return true
}

// isLevel reports whether every owner of a partition of t has at most one partition more than any subscriber of t.
func (b *balancer) isLevel(t *topic) bool {
	var most int32
	for _, m := range t.owners {
		most = max(most, b.load[m])
	}
	for _, c := range t.cohorts {
		if r, _ := b.lowest(c); most-r.load() > 1 {
			return false
		}
	}
	return true
}

// givers returns the owners of t's partitions. The member with the most partitions overall comes first.
func (b *balancer) givers(t *topic) (givers []giver) {
	partitions := make([]int, len(t.owners))
	for n := range partitions {
		partitions[n] = n
	}
	slices.SortFunc(partitions, func(x, y int) int {
		return cmp.Or(cmp.Compare(b.rank(t.owners[y]), b.rank(t.owners[x])), cmp.Compare(x, y))
	})
	for len(partitions) > 0 {
		m, n := t.owners[partitions[0]], 1
		for n < len(partitions) && t.owners[partitions[n]] == m {
			n++
		}
		givers, partitions = append(givers, giver{b.rank(m), partitions[:n]}), partitions[n:]
	}
	return givers
}

// begin makes t the current topic.
func (b *balancer) begin(t *topic) {
	b.heads, b.takers, b.turn, b.changed = b.heads[:0], b.takers[:0], 0, b.changed[:0]
	for _, c := range t.cohorts {
		r, _ := b.lowest(c)
		b.heads = append(b.heads, r)
	}
	b.heads.init()
}

// end updates the ranks of the members whose loads have changed since the call of begin.
func (b *balancer) end() {
	slices.Sort(b.changed)
	for _, m := range slices.Compact(b.changed) {
		b.ranks[b.cohortOf[m]].push(b.rank(m))
	}
}

// give assigns a partition to the least loaded subscriber of the current topic.
func (b *balancer) give(t *topic, partition int) {
	m := b.taker()
	t.owners[partition] = m
	b.load[m]++
	b.changed = append(b.changed, m)
	b.turn++
}

// taker returns the least loaded subscriber of the current topic. The members in b.takers get partitions in turn, so their loads
// rise together. When they have passed the load of another subscriber, that subscriber joins b.takers.
func (b *balancer) taker() member {
	if b.turn < len(b.takers) {
		return b.takers[b.turn]
	}
	for len(b.heads) > 0 && b.isStale(b.heads[0]) {
		if r, ok := b.lowest(b.cohortOf[b.heads.pop().member()]); ok {
			b.heads.push(r)
		}
	}
	if len(b.heads) > 0 && (len(b.takers) == 0 || b.heads[0].load() < b.load[b.takers[0]]) {
		b.takers = append(b.takers, b.heads[0].member())
	} else {
		b.turn = 0
	}
	return b.takers[b.turn]
}

// lowest returns the rank of the least loaded member of a cohort (members with equal subscriptions). It drops outdated entries
// from the cohort's heap, and returns false if no entry is left.
func (b *balancer) lowest(cohort int) (rank, bool) {
	h := &b.ranks[cohort]
	for len(*h) > 0 {
		if r := (*h)[0]; !b.isStale(r) {
			return r, true
		}
		h.pop()
	}
	return 0, false
}

func (b *balancer) rank(m member) rank  { return rankOf(b.load[m], m) }
func (b *balancer) isStale(r rank) bool { return r.load() != b.load[r.member()] }
