package assignor

import (
	"bytes"
	"encoding/binary"
	"slices"
)

// member is an index into plan.members.
type member int32

const nobody member = -1

// topic is a topic that has partitions and subscribers.
type topic struct {
	id          TopicID
	number      uint32   // topics are numbered in the order in which discover finds them
	owners      []member // the owner of each partition
	cohorts     []int    // the cohorts (sets of members with equal subscriptions) that subscribe to the topic, ascending
	subscribers int
}

// plan is an assignment under construction.
type plan struct {
	members  []Member
	cohortOf []int      // for each member, the index of its list in cohorts
	cohorts  [][]member // the members with equal subscriptions; each list is ascending
	topics   []*topic   // sorted by id
	byID     map[TopicID]*topic
}

// newPlan returns a plan in which no partition has an owner. The function order sorts the members, and this order decides between
// members that are otherwise equal.
func newPlan(spec Spec, order func(a, b Member) int) *plan {
	p := &plan{members: slices.Clone(spec.Members), cohortOf: make([]int, len(spec.Members)), byID: map[TopicID]*topic{}}
	slices.SortFunc(p.members, order)
	p.formCohorts(spec.Partitions)
	slices.SortFunc(p.topics, func(a, b *topic) int { return bytes.Compare(a.id[:], b.id[:]) })
	for _, t := range p.topics {
		for _, c := range t.cohorts {
			t.subscribers += len(p.cohorts[c])
		}
	}
	return p
}

// formCohorts groups the members by the existing topics that they subscribe to.
func (p *plan) formCohorts(partitions map[TopicID]int32) {
	type identity struct {
		first *TopicID
		len   int
	}
	bySlice, byContent := map[identity]int{}, map[string]int{}
	var numbers []uint32
	var content []byte
	for i, m := range p.members {
		var slice identity
		if len(m.Topics) > 0 {
			slice = identity{&m.Topics[0], len(m.Topics)}
		}
		c, known := bySlice[slice]
		if !known && i > 0 && slices.Equal(m.Topics, p.members[i-1].Topics) {
			c, known = p.cohortOf[i-1], true
		}
		if !known {
			numbers, content = p.discover(numbers[:0], m.Topics, partitions), content[:0]
			for _, n := range numbers {
				content = binary.AppendUvarint(content, uint64(n))
			}
			if c, known = byContent[string(content)]; !known {
				c = len(p.cohorts)
				byContent[string(content)] = c
				p.cohorts = append(p.cohorts, nil)
				for _, n := range numbers {
					p.topics[n].cohorts = append(p.topics[n].cohorts, c)
				}
			}
		}
		bySlice[slice], p.cohortOf[i] = c, c
		p.cohorts[c] = append(p.cohorts[c], member(i))
	}
}

// discover adds the topics of a subscription to the plan, and returns their numbers in ascending order.
func (p *plan) discover(numbers []uint32, ids []TopicID, partitions map[TopicID]int32) []uint32 {
	for _, id := range ids {
		t := p.byID[id]
		if t == nil {
			if partitions[id] <= 0 {
				continue
			}
			t = &topic{id: id, number: uint32(len(p.topics)), owners: slices.Repeat([]member{nobody}, int(partitions[id]))}
			p.byID[id], p.topics = t, append(p.topics, t)
		}
		numbers = append(numbers, t.number)
	}
	slices.Sort(numbers)
	return slices.Compact(numbers)
}

// keepTargets gives each member the partitions of its present target that exist and that it still subscribes to. It
// returns each member's number of partitions. If two targets name a partition, the first member keeps it.
func (p *plan) keepTargets() (load []int32) {
	load = make([]int32, len(p.members))
	for i, m := range p.members {
		for id, partitions := range m.Target {
			t := p.byID[id]
			if t == nil {
				continue
			}
			if _, subscribed := slices.BinarySearch(t.cohorts, p.cohortOf[i]); !subscribed {
				continue
			}
			for _, n := range partitions {
				if n >= 0 && int(n) < len(t.owners) && t.owners[n] == nobody {
					t.owners[n] = member(i)
					load[i]++
				}
			}
		}
	}
	return load
}

// result converts a plan in which every partition has an owner.
func (p *plan) result() Result {
	assignments := make([]Assignment, len(p.members))
	for _, t := range p.topics {
		for n, m := range t.owners {
			if assignments[m] == nil {
				assignments[m] = Assignment{}
			}
			assignments[m][t.id] = append(assignments[m][t.id], int32(n))
		}
	}
	result := make(Result, len(p.members))
	for i, m := range p.members {
		result[m.ID] = assignments[i]
	}
	return result
}
