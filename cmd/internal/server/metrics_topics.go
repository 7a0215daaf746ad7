package server

import (
	"bufio"
	"fmt"
	"maps"
	"slices"

	"github.com/kcoord/kcoord/api/kafka/upstream"
	"github.com/kcoord/kcoord/internal/extras/lag"
)

// The dashboard of kafka_exporter needs these metrics.
var (
	gaugeEnd        = lagGauge{"kafka_topic_partition_current_offset", "topic,partition", "End offset of each partition of the topics that groups read. Only with `metrics.group.lag=partitions`."}
	gaugePartitions = lagGauge{"kafka_topic_partitions", "topic", "Number of partitions of each topic that a group reads. Only with `metrics.group.lag=partitions`."}
)

// writeTopics writes the end offsets and the partition count of each topic. It does not derive the count from the offset ranges,
// because a partition without a leader has no range.
func writeTopics(w *bufio.Writer, ranges lag.Ranges, find func(name string) *upstream.Topic) {
	names := slices.Sorted(maps.Keys(ranges))
	header := gaugeEnd.header()
	for _, name := range names {
		for _, partition := range slices.Sorted(maps.Keys(ranges[name])) {
			fmt.Fprintf(w, "%s%s{partition=\"%d\",topic=%q} %d\n", header, gaugeEnd.name, partition, name, ranges[name][partition].End)
			header = ""
		}
	}
	header = gaugePartitions.header()
	for _, name := range names {
		if topic := find(name); topic != nil {
			fmt.Fprintf(w, "%s%s{topic=%q} %d\n", header, gaugePartitions.name, name, topic.Partitions)
			header = ""
		}
	}
}
