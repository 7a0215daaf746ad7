//go:build kafka && full

package kafkatest

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// TestCSVOfKafkasTool exchanges files with kafka-consumer-groups, in both directions and in both forms.
func TestCSVOfKafkasTool(t *testing.T) {
	dev := rig.NewDev(t, nil)
	dev.Start()
	defer dev.Stop()
	rig.Check(t, dev.CreateTopic("records"))
	client := dev.Franz(t, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	for range 10 {
		rig.Check(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: "records"}).FirstErr())
	}
	must, file := outputOf(t), filepath.Join(t.TempDir(), "offsets.csv")
	save := func(output string) { // without the tool's warnings
		rows := regexp.MustCompile(`(?m)^.*records,\d+,\d+$`).FindAllString(output, -1)
		rig.Check(t, os.WriteFile(file, []byte(strings.Join(rows, "\n")+"\n\n"), 0o600))
	}
	for _, groups := range [][]string{{"shop"}, {"shop", `a "b", c; d`}} {
		kafka := func(args ...string) string {
			for _, id := range groups {
				args = append(args, "--group", id)
			}
			return must(rig.Tool(t, groupTool, append(args, "--reset-offsets", "--bootstrap-server", string(dev.Address))...))
		}
		kcoord := func(args ...string) string {
			return must(dev.Admin(append(append([]string{"offsets", "reset"}, groups...), args...)...))
		}
		expect := func(want int64) {
			t.Helper()
			for _, id := range groups {
				if got, err := dev.Offset(id, "records"); err != nil || got != want {
					t.Fatalf("group %s is at %d, not %d: %v", id, got, want, err)
				}
			}
		}
		save(kafka("--topic", "records:0", "--to-offset", "3", "--export", "--dry-run"))
		kcoord("--from-file", file, "--yes")
		expect(3)
		rig.Check(t, os.WriteFile(file, []byte(kcoord("--all-topics", "--shift-by", "4", "--export")), 0o600))
		kafka("--from-file", file, "--execute")
		expect(7)
	}
}
