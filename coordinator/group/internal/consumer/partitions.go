package consumer

import (
	"bytes"
	"cmp"
	"iter"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/group/internal/assignor"
)

// partition is a partition of a topic.
type partition struct {
	topic  assignor.TopicID
	number int32
}

func compareTopics(a, b assignor.TopicID) int { return bytes.Compare(a[:], b[:]) }

func (p partition) compare(q partition) int {
	return cmp.Or(compareTopics(p.topic, q.topic), cmp.Compare(p.number, q.number))
}

// holding is a partition that a member has, with the member epoch in which it got it (KIP-1251).
type holding struct {
	partition
	since int32
}

// holdings are sorted by partition.
type holdings []holding

// sorted sorts the list in place, and removes duplicates.
func (hs holdings) sorted() holdings {
	slices.SortFunc(hs, func(a, b holding) int { return a.compare(b.partition) })
	return slices.CompactFunc(hs, func(a, b holding) bool { return a.partition == b.partition })
}

func (hs holdings) find(p partition) (holding, bool) {
	i, found := slices.BinarySearchFunc(hs, p, func(h holding, p partition) int { return h.compare(p) })
	if !found {
		return holding{}, false
	}
	return hs[i], true
}

func (hs holdings) has(p partition) bool {
	_, found := hs.find(p)
	return found
}

// split returns the holdings that satisfy a condition, and the others.
func (hs holdings) split(keep func(partition) bool) (kept, others holdings) {
	for _, h := range hs {
		if keep(h.partition) {
			kept = append(kept, h)
		} else {
			others = append(others, h)
		}
	}
	return kept, others
}

// byTopic returns each topic with its holdings.
func (hs holdings) byTopic() iter.Seq2[assignor.TopicID, holdings] {
	return func(yield func(assignor.TopicID, holdings) bool) {
		for from, to := 0, 0; from < len(hs); from = to {
			for to < len(hs) && hs[to].topic == hs[from].topic {
				to++
			}
			if !yield(hs[from].topic, hs[from:to]) {
				return
			}
		}
	}
}

func (hs holdings) numbers() []int32 {
	numbers := make([]int32, len(hs))
	for i, h := range hs {
		numbers[i] = h.number
	}
	return numbers
}

// since returns a copy of the list in which each partition is marked as assigned in the given member epoch.
func (hs holdings) since(epoch int32) holdings {
	out := slices.Clone(hs)
	for i := range out {
		out[i].since = epoch
	}
	return out
}

func (hs holdings) assignment() assignor.Assignment {
	a := assignor.Assignment{}
	for topic, part := range hs.byTopic() {
		a[topic] = part.numbers()
	}
	return a
}

func holdingsOf(a assignor.Assignment) (hs holdings) {
	for _, topic := range slices.SortedFunc(maps.Keys(a), compareTopics) {
		for _, number := range a[topic] {
			hs = append(hs, holding{partition: partition{topic, number}})
		}
	}
	return hs
}

// isTarget reports whether a partition belongs to the member's target assignment.
func (mb *member) isTarget(p partition) bool {
	_, found := slices.BinarySearch(mb.target[p.topic], p.number)
	return found
}

// claims are the partitions that a client says it owns. They are nil if the client does not say.
type claims []kmsg.ConsumerGroupHeartbeatRequestTopic

// areWithin reports whether all partitions that the client claims to own are assigned to it. As in Kafka, the result is also
// false if the client lists a topic outside its assignment, even without partitions.
func (c claims) areWithin(assigned holdings) bool {
	topics := map[[16]byte]bool{}
	for _, h := range assigned {
		topics[h.topic] = true
	}
	isOther := func(t kmsg.ConsumerGroupHeartbeatRequestTopic) bool { return !topics[t.TopicID] }
	return !slices.ContainsFunc(c, isOther) && !c.mayInclude(func(p partition) bool { return !assigned.has(p) })
}

// mayInclude reports whether the client may own a partition that satisfies a condition. The result is true if the client has not
// said which partitions it owns.
func (c claims) mayInclude(is func(partition) bool) bool {
	for _, t := range c {
		for _, number := range t.Partitions {
			if is(partition{t.TopicID, number}) {
				return true
			}
		}
	}
	return c == nil
}
