package marker

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/kcoord/kcoord/coordinator/txn"
)

// Obstacle returns a message that names a partition that still lacks the marker of a transactional id, and says why. It returns
// "" if there is no such partition.
func (s *Sender) Obstacle(id string) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	j := s.jobs[id]
	if j == nil {
		return ""
	}
	i := slices.IndexFunc(j.targets, func(p target) bool { return (p.state == pending || p.state == sent) && !j.mustWait(&p) })
	if i < 0 {
		return ""
	}
	p := j.targets[i]
	if missing := s.missingOutputs(j, &p); len(missing) > 0 {
		return missing[0] + " lacks its marker, because the brokers do not list it. The offsets wait until its topic returns or is " +
			"created again, for at most transaction.max.timeout.ms"
	}
	silence := "no broker has responded"
	if p.topic == txn.OffsetsTopic {
		silence = "kcoord has not stored it yet"
	} else if leader, isKnown := s.routes[p.topic].Leaders[p.index]; isKnown && leader >= 0 {
		silence = fmt.Sprintf("broker %d has not responded", leader)
	}
	return fmt.Sprintf("%s-%d lacks its marker, because %s", txn.NameAtBroker(p.topic), p.index, cmp.Or(p.failure, silence))
}
