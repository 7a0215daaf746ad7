package lag

import (
	"iter"

	"github.com/kcoord/kcoord/internal/extras/lag/diagnosis"
)

// finding records one problem of a group in a shard. The struct is small, because each of a million groups may have several
// findings.
type finding struct {
	group int32 // an index of shard.groups
	rank  int32 // the result of diagnosis.Kind.Rank
}

// diagnose computes the findings of a shard's groups and stores their kinds, so that scrapes of the metrics need not compute them
// again. Call it only when all facts are final.
func (c *computation) diagnose(s *shard) {
	for i, p := range s.groups {
		g := s.group(p, c.topics)
		facts := c.Facts(&g)
		for _, f := range diagnosis.Diagnose(&facts, g.At()) {
			s.findings = append(s.findings, finding{int32(i), int32(f.Kind.Rank())})
		}
	}
}

// Findings yields the group id and the kind of each finding. It includes the findings of groups that do not exist: see Gone.
func (s *Snapshot) Findings() iter.Seq2[string, diagnosis.Kind] {
	return func(yield func(string, diagnosis.Kind) bool) {
		for _, in := range s.shards {
			for _, f := range in.findings {
				if !yield(in.groups[f.group].id, diagnosis.KindOfRank(int(f.rank))) {
					return
				}
			}
		}
		s.Gone()(yield)
	}
}
