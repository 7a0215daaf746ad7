package assignor

import (
	"cmp"
	"slices"
)

// Range gives each subscriber of a topic one range of the topic's partitions. The ranges differ in length by at most one, and the
// longer ones come first. Topics with the same subscribers and the same number of partitions are split alike, so that an
// application can join their records.
//
// Range ignores the current target assignments. A static member keeps its partitions when it returns with another member id,
// because its instance id decides its place in the order of members.
func Range(spec Spec) Result {
	p := newPlan(spec, staticFirst)
	var heads rankHeap // the next member of each cohort
	for _, t := range p.topics {
		heads = heads[:0]
		for _, c := range t.cohorts {
			heads = append(heads, rankOf(0, p.cohorts[c][0]))
		}
		heads.init()
		for rest, subscribers := t.owners, t.subscribers; len(rest) > 0; subscribers-- {
			m := heads.pop().member()
			share := (len(rest) + subscribers - 1) / subscribers
			for i := range share {
				rest[i] = m
			}
			rest = rest[share:]
			cohort := p.cohorts[p.cohortOf[m]]
			if i, _ := slices.BinarySearch(cohort, m); i+1 < len(cohort) {
				heads.push(rankOf(0, cohort[i+1]))
			}
		}
	}
	return p.result()
}

// staticFirst orders static members by instance id, and dynamic members after them by member id.
func staticFirst(a, b Member) int {
	switch {
	case a.InstanceID != "" && b.InstanceID == "":
		return -1
	case a.InstanceID == "" && b.InstanceID != "":
		return 1
	}
	return cmp.Or(cmp.Compare(a.InstanceID, b.InstanceID), cmp.Compare(a.ID, b.ID))
}
