package cli

import (
	"strconv"
	"strings"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
)

// maxPartitions limits the memory that a mistyped range can take.
const maxPartitions = 1 << 20

// ParseTopics parses the values of --topic. Each value has one of the forms "TOPIC", "TOPIC,TOPIC" and "TOPIC:0-2,5".
func ParseTopics(args []string) ([]*adminpb.TopicPartitions, error) {
	var selected []*adminpb.TopicPartitions
	for _, arg := range args {
		topics, list, hasPartitions := strings.Cut(arg, ":")
		partitions, ok := ParseRanges(list)
		switch {
		case strings.ContainsAny(topics, "*?|$^{["): // Kafka allows none of these in a name
			return nil, usererror.Errorf("--topic %q: patterns and variables are not expanded: name each topic", arg)
		case hasPartitions && (!ok || strings.Contains(topics, ",")):
			return nil, usererror.Errorf("--topic %q: use the form TOPIC or TOPIC:0-2,5, and repeat the flag for each topic", arg)
		}
		for topic := range strings.SplitSeq(topics, ",") {
			if topic = strings.TrimSpace(topic); topic == "" {
				return nil, usererror.Errorf("--topic %q: the name of a topic is empty", arg)
			}
			selected = append(selected, &adminpb.TopicPartitions{Topic: topic, Partitions: partitions})
		}
	}
	return selected, nil
}

// ParseRanges parses partition numbers in the form of FormatRanges.
func ParseRanges(list string) (partitions []int32, ok bool) {
	for part := range strings.SplitSeq(list, ",") {
		from, to, isRange := strings.Cut(part, "-")
		if !isRange {
			to = from
		}
		first, err := strconv.ParseInt(strings.TrimSpace(from), 10, 32)
		last, err2 := strconv.ParseInt(strings.TrimSpace(to), 10, 32)
		if err != nil || err2 != nil || last < first || last-first >= int64(maxPartitions-len(partitions)) {
			return nil, false
		}
		for p := first; p <= last; p++ {
			partitions = append(partitions, int32(p))
		}
	}
	return partitions, true
}
