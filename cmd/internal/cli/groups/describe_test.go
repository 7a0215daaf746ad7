package groups

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/internal/text/table"
)

var update = flag.Bool("update", false, "update testdata/describe.golden")

// TestFormatStateEscapesProtocol checks that the name of a protocol, which clients choose, cannot control the terminal.
func TestFormatStateEscapesProtocol(t *testing.T) {
	if got := formatState(&adminpb.DescribedGroup{State: "Stable", Protocol: "range\x1b[31m"}); got != `Stable, generation 0, range\x1b[31m` {
		t.Errorf("%q", got)
	}
}

// TestDescribeLongNames compares the tables of kcoord groups describe with testdata/describe.golden, on terminals and
// in a pipe. The members, topics and groups have long names that differ only in a few characters.
func TestDescribeLongNames(t *testing.T) {
	const aggregated, anonymized = "clickstream.aggregated.eu-west-1", "clickstream.anonymized.eu-west-1"
	g := &adminpb.DescribedGroup{Members: []*adminpb.Member{
		{
			MemberId: "sessionizer-worker-1-8e7a1c90-31f5-4d0b-9a51-6f0f0c1d2e3f", ClientId: "sessionizer-worker-1", ClientHost: "/10.20.30.41",
			Assignment: []*adminpb.TopicPartitions{{Topic: aggregated, Partitions: []int32{0, 1, 2, 3, 4, 5}}, {Topic: anonymized, Partitions: []int32{0, 2}}},
		},
		{
			MemberId: "sessionizer-worker-2-0b9d6f7e-88aa-4c3e-b1d2-5a4b3c2d1e0f", ClientId: "sessionizer-worker-2", ClientHost: "/10.20.30.42",
			Assignment: []*adminpb.TopicPartitions{{Topic: anonymized, Partitions: []int32{1}}},
		},
	}}
	end, lag := int64(123456789), int64(56789)
	var offsets []*adminpb.PartitionOffset
	for _, topic := range []string{aggregated, anonymized} {
		for p := range int32(2) {
			offsets = append(offsets, &adminpb.PartitionOffset{Topic: topic, Partition: p, Offset: end - lag, EndOffset: &end, Lag: &lag})
		}
	}
	var got strings.Builder
	for _, width := range []int{80, 160, 0} {
		fmt.Fprintf(&got, "columns: %d\n", width)
		for _, tab := range []*table.Table{memberTable(g, false), (&cli.AdminFlags{}).OffsetTable(offsets, consumers(g))} {
			got.WriteString("\n")
			if err := tab.Print(&got, table.Style{Width: width}); err != nil {
				t.Fatal(err)
			}
		}
		got.WriteString("\n")
	}
	const file = "testdata/describe.golden"
	if *update {
		if err := os.WriteFile(file, []byte(got.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if got.String() != string(want) {
		t.Errorf("the tables differ from %s (-update writes it):\n%s", file, got.String())
	}
}
