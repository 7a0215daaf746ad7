package assignor

import "cmp"

// Uniform spreads the partitions evenly over their subscribers, and leaves them with their present owners where it can.
//
// If all subscriptions are equal, the members' numbers of partitions differ by at most one, and no such assignment moves
// fewer partitions. Otherwise partitions move to subscribers that have at least two fewer than the owner, until no such
// move is left or maxPasses is reached.
func Uniform(spec Spec) Result {
	p := newPlan(spec, func(a, b Member) int { return cmp.Compare(a.ID, b.ID) })
	load := p.keepTargets()
	if len(p.cohorts) == 1 {
		p.fillQuotas(load)
	} else {
		newBalancer(p, load).run()
	}
	return p.result()
}

// fillQuotas completes a plan whose members have equal subscriptions. A member above its quota keeps its lowest
// partitions. The members below their quotas get the partitions without an owner first, and then the revoked ones.
func (p *plan) fillQuotas(load []int32) {
	room := p.quotas(load)
	var free []*member
	revoked := make([][]*member, len(p.members))
	for _, t := range p.topics {
		for n, m := range t.owners {
			switch {
			case m == nobody:
				free = append(free, &t.owners[n])
			case room[m] == 0:
				revoked[m] = append(revoked[m], &t.owners[n])
			default:
				room[m]--
			}
		}
	}
	for _, owners := range revoked {
		free = append(free, owners...)
	}
	for m, n := range room {
		for _, owner := range free[:n] {
			*owner = member(m)
		}
		free = free[n:]
	}
}

// quotas returns the number of partitions that each member gets. If the partitions do not divide evenly, some members get an
// extra one. The extra partitions go first to members whose load already exceeds the even share, in order. Any that remain go to
// the last members.
func (p *plan) quotas(load []int32) []int {
	total := 0
	for _, t := range p.topics {
		total += len(t.owners)
	}
	quotas, extra := make([]int, len(load)), total%len(load)
	for m := range quotas {
		quotas[m] = total / len(load)
		if extra > 0 && (int(load[m]) > quotas[m] || len(load)-m <= extra) {
			quotas[m]++
			extra--
		}
	}
	return quotas
}
