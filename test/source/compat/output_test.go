package compat

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// commands run in this order, on the state that fill creates. Most print the admin API's messages, so protos.txt has
// the fields that stay empty here. They also use the flags that the help does not list.
var commands = []string{
	"config explain -o json",
	"record decode -",
	"record list --group readers",
	"record list --transactional-id open",
	"groups list -o json",
	"groups describe readers -o json",
	"groups describe nobody",
	"groups quarantined -o json",
	"groups delete readers --yes",
	"groups delete solo --dry-run -o json",
	"groups list --no-such-flag",
	"offsets list solo -o json",
	"offsets delete solo --topic orders --dry-run -o json",
	"offsets reset solo --all-topics --to-earliest --dry-run -o json",
	"txns list -o json",
	"txns describe open -o json",
	"txns explain open -o json",
	"txns find-hanging -o json",
	"txns quarantined -o json",
	"txns abort open --dry-run -o json",
	"quorum describe -o json",
	"downgrade status -o json",
	"downgrade --to 2.0 --dry-run -o json",
	"downgrade --to 2.0 --yes",
	"downgrade --to 2.0 --unsafe --help",
	"offsets reset solo --all-topics --to-earliest --execute -o json",
}

// recordLine is the input of `record decode`.
const recordLine = `{"type":"OffsetCommitKey","hex":"000100016700017400000000"}` + "\n"

func TestReleasedOutput(t *testing.T) {
	t.Parallel()
	s := newRecording(t, t.TempDir(), true)
	s.fill()
	producer := s.Broker().Dev.Franz(t)
	for range 12 { // an offset beyond the end of its log has no lag in seconds
		rig.Check(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: topic}).FirstErr())
	}
	t.Run("metrics", func(t *testing.T) {
		expectPromises(t, "metrics.txt", append(documentedMetrics(t), metricTypes(scrape(t, s.Node()))...))
	})
	t.Run("routes", func(t *testing.T) {
		for _, route := range []string{"/livez", "/readyz", "/debug/pprof/", "/debug/pprof/heap"} {
			rig.Retry(t, route, func() error { return s.Node().Probe(route) })
		}
	})
	t.Run("commands", func(t *testing.T) {
		var lines []string
		for _, command := range commands {
			cmd := exec.CommandContext(t.Context(), rig.Executable(t), strings.Fields(command)...)
			cmd.Env = []string{"KCOORD_ADMIN=" + s.Node().Settings["admin"]}
			cmd.Stdin, cmd.Stderr = strings.NewReader(recordLine), t.Output()
			out, _ := cmd.Output()
			lines = append(lines, fmt.Sprint(command, ": exit code ", cmd.ProcessState.ExitCode()))
			var document any
			for d := json.NewDecoder(bytes.NewReader(out)); d.Decode(&document) == nil; {
				lines = append(lines, jsonFields(command+": $", document)...)
			}
		}
		expectPromises(t, "commands.txt", lines)
	})
}

// jsonFields returns the path and type of each value. A null promises only its path.
func jsonFields(path string, value any) (lines []string) {
	switch value := value.(type) {
	case map[string]any:
		for name, field := range value {
			lines = append(lines, jsonFields(path+"."+name, field)...)
		}
	case []any:
		for _, element := range value {
			lines = append(lines, jsonFields(path+"[]", element)...)
		}
	case string, float64, bool:
		lines = append(lines, fmt.Sprintf("%s is a %T", path, value))
	}
	return append(lines, path)
}

// documentedMetrics returns all names and labels, even of metrics that appear only after a rare event. A test of the
// server keeps the table in the docs equal to the code.
func documentedMetrics(t *testing.T) (lines []string) {
	page, err := os.ReadFile("../../../docs/reference/metrics.md")
	rig.Check(t, err)
	for _, row := range regexp.MustCompile("(?m)^\\| `(k\\w+_\\w+)` \\|([^|]*)\\|[^|\n]*\\|").FindAllStringSubmatch(string(page), -1) {
		lines = append(lines, row[1])
		for label := range strings.FieldsSeq(row[2]) {
			lines = append(lines, row[1]+" has the label "+strings.Trim(label, "`"))
		}
	}
	return lines
}

func scrape(t *testing.T, n *rig.Node) string {
	page, err := n.Metrics()
	rig.Check(t, err)
	return page
}

func metricTypes(page string) (lines []string) {
	for _, m := range regexp.MustCompile(`# TYPE (k\w+) (\w+)`).FindAllStringSubmatch(page, -1) {
		if !strings.HasPrefix(m[1], "kafka_consumergroup_") { // a scrape leaves out the lag if the broker is slow
			lines = append(lines, m[1]+" is a "+m[2])
		}
	}
	return lines
}
