package server

import (
	"bufio"
	"fmt"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/kcoord/kcoord/internal/lag"
)

// lagGauge describes a metric that writeLag writes.
type lagGauge struct{ name, labels, help string }

// The first two metrics have the names and labels of kafka_exporter, so that its dashboards and alerts work.
var (
	gaugeLagSum      = lagGauge{"kafka_consumergroup_lag_sum", "consumergroup,topic", "Records in a topic that a group has not committed yet."}
	gaugeLag         = lagGauge{"kafka_consumergroup_lag", "consumergroup,topic,partition", "Records in a partition that a group has not committed yet. Only with `metrics.group.lag=partitions`."}
	gaugeLagAge      = lagGauge{"kcoord_lag_age_seconds", "", "Age of the data from which the lag of groups was computed. Absent until the lag is computed."}
	gaugeLagComplete = lagGauge{"kcoord_lag_complete", "", "1 if the lag of all groups is known. 0 if it is not computed yet, or if offsets or end offsets could not be read."}
)

func (g lagGauge) header() string {
	return fmt.Sprintf("# HELP %s %s\n# TYPE %[1]s gauge\n", g.name, g.help)
}

// writeLag writes the lag of all groups, also of those without members. The snapshot may be nil.
func writeLag(w *bufio.Writer, s *lag.Snapshot) {
	fmt.Fprintf(w, "%s%s %v\n", gaugeLagComplete.header(), gaugeLagComplete.name, oneIf(s != nil && s.IsComplete()))
	if s == nil {
		return
	}
	fmt.Fprintf(w, "%s%s %.3f\n", gaugeLagAge.header(), gaugeLagAge.name, time.Since(s.Began).Seconds())
	writeTopics(w, s, gaugeLagSum, func(lines, prefix []byte, t lag.Topic) []byte {
		return appendSample(append(lines, prefix...), t.Name, t.Lag)
	})
	writeTopics(w, s, gaugeLag, func(lines, prefix []byte, t lag.Topic) []byte {
		for partition, n := range t.Partitions() {
			lines = append(append(lines, prefix...), `",partition="`...)
			lines = appendSample(strconv.AppendInt(lines, int64(partition), 10), t.Name, n)
		}
		return lines
	})
}

var labelEscaper = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`)

// writeTopics writes the lines of each group and topic. Each line begins with prefix, which ends with the group's id.
func writeTopics(w *bufio.Writer, s *lag.Snapshot, gauge lagGauge, appendLines func(lines, prefix []byte, t lag.Topic) []byte) {
	header, prefix := gauge.header(), []byte(gauge.name+`{consumergroup="`)
	beforeID := len(prefix)
	for g := range s.Groups() {
		if !utf8.ValidString(g.ID) { // Prometheus would refuse the whole page
			continue
		}
		prefix = append(prefix[:beforeID], labelEscaper.Replace(g.ID)...)
		for t := range g.Topics() {
			lines := appendLines(append(w.AvailableBuffer(), header...), prefix, t)
			if len(lines) == len(header) { // a metric without series has no header
				continue
			}
			header = ""
			if _, err := w.Write(lines); err != nil {
				return
			}
		}
	}
}

// appendSample ends the value of a label, and appends the rest of its line. Names of existing topics need no escapes.
func appendSample(line []byte, topic string, value int64) []byte {
	line = append(append(append(line, `",topic="`...), topic...), `"} `...)
	return append(strconv.AppendInt(line, value, 10), '\n')
}
