package server

import (
	"bufio"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/kcoord/kcoord/api/kafka/upstream"
	"github.com/kcoord/kcoord/internal/extras/lag"
)

// lagGauge describes a metric that writeLag writes.
type lagGauge struct{ name, labels, help string }

// The first two metrics have the names and labels of kafka_exporter, so that its dashboards and alerts work.
var (
	gaugeLagSum           = lagGauge{"kafka_consumergroup_lag_sum", "consumergroup,topic", "Records in a topic that a group has yet to consume."}
	gaugeLag              = lagGauge{"kafka_consumergroup_lag", "consumergroup,topic,partition", "Records in a partition that a group has yet to consume. Only with `metrics.group.lag=partitions`."}
	gaugeGroupSeconds     = lagGauge{"kcoord_group_lag_seconds", "consumergroup", "Age of the oldest record that a group has yet to consume. 0 without lag, and absent if unknown."}
	gaugePartitionSeconds = lagGauge{"kcoord_group_partition_lag_seconds", "consumergroup,topic,partition", "Age of the first record in a partition that a group has yet to consume. Only with `metrics.group.lag=partitions`."}
	gaugeLost             = lagGauge{"kcoord_group_lost_records", "consumergroup,topic", "Records in a topic that were deleted before a group committed them. Absent if there are none."}
	gaugeMaybeLost        = lagGauge{"kcoord_group_maybe_lost_records", "consumergroup,topic", "Partitions in which exactly one offset was deleted before a group committed it. Such an offset is usually a transaction marker. Absent if there are none."}
	gaugeUnassigned       = lagGauge{"kcoord_group_unassigned_records", "consumergroup,topic", "Unread records in partitions that are not assigned to any member, although the group has members. Absent if there are none."}
	gaugeUnassignedLost   = lagGauge{"kcoord_group_unassigned_lost_records", "consumergroup,topic", "Unread records that were deleted in a topic that no member of the group subscribes to. Absent if there are none."}
	gaugeUnknown          = lagGauge{"kcoord_group_lag_unknown_partitions", "consumergroup,reason", "Partitions of a group whose lag is unknown, by reason: no_commit, no_ack (share groups), beyond_end, no_end or no_age. Absent if there are none."}
	gaugeFindings         = lagGauge{"kcoord_group_findings", "consumergroup,kind", "1 for each finding of a group. Absent for a healthy group."}
	gaugeDenied           = lagGauge{"kcoord_lag_read_denied_partitions", "", "Partitions with lag that kcoord's account may not read. Their markers and aborted records count as lag."}
	gaugeUnread           = lagGauge{"kcoord_lag_unread_shards", "", "Shards with groups whose offsets could not be read. The other metrics of the lag lack these groups."}
	gaugeLagAge           = lagGauge{"kcoord_lag_age_seconds", "", "Age of the data from which the lag of groups was computed. Absent until the lag is computed."}
	gaugeLagComplete      = lagGauge{"kcoord_lag_complete", "", "1 if the lag of all groups is known. 0 if it is not computed yet, if offsets could not be read or watched, or if the lag of a partition is unknown."}
)

func (g lagGauge) header() string {
	return fmt.Sprintf("# HELP %s %s\n# TYPE %[1]s gauge\n", g.name, g.help)
}

// writeLag writes the lag of all groups, also of those without members. The snapshot may be nil.
func writeLag(w *bufio.Writer, s *lag.Snapshot, findTopic func(name string) *upstream.Topic) {
	fmt.Fprintf(w, "%s%s %v\n", gaugeLagComplete.header(), gaugeLagComplete.name, oneIf(s != nil && s.IsComplete()))
	if s == nil {
		return
	}
	fmt.Fprintf(w, "%s%s %.3f\n", gaugeLagAge.header(), gaugeLagAge.name, time.Since(s.Began).Seconds())
	writeGroups(w, s, gaugeLagSum, func(lines, prefix []byte, g *lag.Group) []byte {
		for t := range g.Topics() {
			lines = appendRecords(appendTopic(append(lines, prefix...), t.Name), t.Total)
		}
		return lines
	})
	writeProblems(w, s)
	writeFindings(w, s)
	if s.HasRules {
		writeRules(w, s)
	}
	writeActivity(w, s)
	writeGroups(w, s, gaugeGroupSeconds, func(lines, prefix []byte, g *lag.Group) []byte {
		if _, isKnown := g.Age(); !isKnown || !s.HasAges {
			return lines
		}
		return appendSeconds(append(lines, prefix...), g.Total)
	})
	if !s.HasPartitions {
		return
	}
	writeTopics(w, s.Ranges, findTopic)
	writeGroups(w, s, gaugeLag, func(lines, prefix []byte, g *lag.Group) []byte {
		for t := range g.Topics() {
			for partition, total := range t.Partitions() {
				lines = appendRecords(appendPartition(append(lines, prefix...), t.Name, partition), total)
			}
		}
		return lines
	})
	writeGroups(w, s, gaugePartitionSeconds, func(lines, prefix []byte, g *lag.Group) []byte {
		for t := range g.Topics() {
			for partition, total := range t.Partitions() {
				if _, isKnown := total.Age(); isKnown && s.HasAges {
					lines = appendSeconds(appendPartition(append(lines, prefix...), t.Name, partition), total)
				}
			}
		}
		return lines
	})
}

// writeFindings writes the problems that kcoord has found in each group, including groups that no longer exist.
func writeFindings(w *bufio.Writer, s *lag.Snapshot) {
	header := gaugeFindings.header()
	prefix := gaugeFindings.name + `{consumergroup="`
	var line []byte
	for id, kind := range s.Findings() {
		if label, isValid := labelOf(id); isValid {
			line = append(append(line[:0], header...), prefix...)
			line = append(append(line, label...), `",kind="`...)
			line = appendNumber(append(line, kind...), 1)
			_, _ = w.Write(line)
			header = ""
		}
	}
}

// writeProblems writes the metrics about problems. Some count the records that are lost or in unassigned partitions. The others
// count the shards and partitions whose lag is unknown or inexact.
func writeProblems(w *bufio.Writer, s *lag.Snapshot) {
	fmt.Fprintf(w, "%s%s %d\n", gaugeDenied.header(), gaugeDenied.name, s.Denied)
	fmt.Fprintf(w, "%s%s %d\n", gaugeUnread.header(), gaugeUnread.name, s.UnreadShards)
	if s.HasLost {
		writeCounts(w, s, gaugeLost, lag.Topic.Lost)
		writeCounts(w, s, gaugeMaybeLost, lag.Topic.MaybeLost)
	}
	if s.HasUnassigned {
		writeCounts(w, s, gaugeUnassigned, lag.Topic.Unassigned)
		writeCounts(w, s, gaugeUnassignedLost, lag.Topic.UnassignedLost)
	}
	if !s.HasUnknown {
		return
	}
	writeGroups(w, s, gaugeUnknown, func(lines, prefix []byte, g *lag.Group) []byte {
		reasons := [...]string{"no_commit", "beyond_end", "no_end", "no_age"}
		if g.IsShare() { // a share group does not commit: it gets its start offset with its first acknowledgement
			reasons[0] = "no_ack"
		}
		for i, n := range [...]int{g.Uncommitted, g.BeyondEnd, g.WithoutEnd, g.WithoutAge} {
			if n > 0 {
				lines = appendNumber(append(append(append(lines, prefix...), `",reason="`...), reasons[i]...), int64(n))
			}
		}
		return lines
	})
}

// writeCounts writes the result of count for each group and topic. It omits results that are not above 0.
func writeCounts(w *bufio.Writer, s *lag.Snapshot, gauge lagGauge, count func(lag.Topic) int64) {
	writeGroups(w, s, gauge, func(lines, prefix []byte, g *lag.Group) []byte {
		for t := range g.AllTopics() {
			if n := count(t); n > 0 {
				lines = appendNumber(appendTopic(append(lines, prefix...), t.Name), n)
			}
		}
		return lines
	})
}

var labelEscaper = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`)

// labelOf escapes a group id for use as a label value. isValid is false if the id is not valid UTF-8, which would make Prometheus
// refuse the whole scrape.
func labelOf(id string) (_ string, isValid bool) {
	for _, c := range []byte(id) {
		if c <= '"' || c == '\\' || c >= utf8.RuneSelf {
			return labelEscaper.Replace(id), utf8.ValidString(id)
		}
	}
	return id, true
}

// writeGroups writes one metric for all groups. appendLines adds the lines of one group. Each line begins with prefix, which ends
// with the group's id.
func writeGroups(w *bufio.Writer, s *lag.Snapshot, gauge lagGauge, appendLines func(lines, prefix []byte, g *lag.Group) []byte) {
	header, prefix := gauge.header(), []byte(gauge.name+`{consumergroup="`)
	beforeID := len(prefix)
	hasThrowaways := slices.Contains([]lagGauge{gaugeLagSum, gaugeLag, gaugeGroupSeconds, gaugePartitionSeconds, gaugeLateAfter}, gauge)
	var lines []byte
	for g := range s.Outlines() {
		if g.Rule.IsIgnored && (!hasThrowaways || !s.IsThrowaway(g)) {
			continue
		}
		label, isValid := labelOf(g.ID)
		if !isValid {
			continue
		}
		prefix = append(prefix[:beforeID], label...)
		lines = appendLines(append(lines[:0], header...), prefix, g)
		if len(lines) == len(header) { // a metric without series has no header
			continue
		}
		header = ""
		if _, err := w.Write(lines); err != nil {
			return
		}
	}
}

// appendTopic appends `",topic="` and the topic's name. The first quote ends the value of the previous label. The caller must add
// the quote after the name. Names of existing topics need no escapes.
func appendTopic(line []byte, topic string) []byte {
	return append(append(line, `",topic="`...), topic...)
}

func appendPartition(line []byte, topic string, partition int32) []byte {
	return appendTopic(strconv.AppendInt(append(line, `",partition="`...), int64(partition), 10), topic)
}

// appendNumber ends a metric's line: it appends the closing quote of the last label, the closing brace, and the value n.
func appendNumber(line []byte, n int64) []byte {
	return append(strconv.AppendInt(append(line, `"} `...), n, 10), '\n')
}

func appendRecords(line []byte, t lag.Total) []byte {
	records, _ := t.Lag()
	return appendNumber(line, records)
}

// appendSeconds is like appendNumber, for the lag in seconds. It rounds to tenths of a second. That is enough, because the lag is
// only an estimate, and is less precise than that.
func appendSeconds(line []byte, t lag.Total) []byte {
	millis, _ := t.Age()
	tenths := (millis + 50) / 100
	return append(strconv.AppendInt(append(line, `"} `...), tenths/10, 10), '.', byte('0'+tenths%10), '\n')
}
