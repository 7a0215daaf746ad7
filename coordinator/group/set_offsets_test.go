package group

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/kcoord/kcoord/coordinator/shard/shardtest"
)

// setOffsets makes the changes in the argument o, such as o=t-0:5>7,t-1:->3,u-0:8>-. A minus sign means that there is
// no offset. With the argument try=1, the changes are only checked.
func (s *script) setOffsets() {
	r := SetOffsets{Group: s.group(), DryRun: s.Int("try", 0) > 0, By: s.actor(), Detail: s.Str("detail", ""), DespiteRefusals: s.Has("despite-refusals")}
	for _, o := range s.List("o") {
		place, change, _ := strings.Cut(o, ":")
		from, to, _ := strings.Cut(change, ">")
		c := OffsetChange{Expected: s.offset(from), New: s.offset(to), LeaderEpoch: int32(s.Int("epoch", -1)), Metadata: s.Str("metadata", "")}
		c.Metadata += strings.Repeat("x", int(s.Int("long", 0)))
		c.Topic, c.Partition = s.TopicPartition(place)
		r.Changes = append(r.Changes, c)
	}
	s.h.do("set-offsets", r)
}

func (s *script) offset(text string) int64 {
	if text == "-" {
		return -1
	}
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		s.T.Fatal(err)
	}
	return n
}

func (h *harness) offsetsSet(r OffsetsSet) string {
	var b strings.Builder
	b.WriteString(shardtest.CodeName(r.Code))
	if r.State != "" {
		b.WriteString(" " + r.State)
	}
	for _, m := range r.Members {
		fmt.Fprintf(&b, " %s@%s", h.name(m.MemberID, ""), m.ClientHost)
	}
	if len(r.Read) > 0 {
		fmt.Fprintf(&b, " read: %s", strings.Join(r.Read, " "))
	}
	for _, d := range r.Differing {
		fmt.Fprintf(&b, " %s-%d is at %d", d.Topic, d.Partition, d.Expected)
	}
	return b.String()
}
