package cli

import (
	"fmt"
	"strconv"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/internal/table"
)

// OffsetTable returns a table with the columns of kafka-consumer-groups. Without consumers it has no column for them.
func (a *AdminFlags) OffsetTable(offsets []*adminpb.PartitionOffset, consumers map[string]string) *table.Table {
	header := []string{"TOPIC", ">PARTITION", ">CURRENT-OFFSET", ">LOG-END-OFFSET", ">LAG"}
	wide := a.Output == "wide"
	if wide {
		header = append(header, ">LOG-START-OFFSET", ">LEADER-EPOCH", "METADATA")
	}
	if len(consumers) > 0 {
		header = append(header, "CONSUMER-ID")
	}
	t := table.New(header...)
	for _, o := range offsets {
		offset := ""
		if o.GetOffset() >= 0 {
			offset = strconv.FormatInt(o.GetOffset(), 10)
		}
		row := []string{o.GetTopic(), strconv.Itoa(int(o.GetPartition())), offset, FormatOptional(o.EndOffset), FormatOptional(o.Lag)}
		if wide {
			epoch := ""
			if o.GetLeaderEpoch() >= 0 {
				epoch = strconv.Itoa(int(o.GetLeaderEpoch()))
			}
			row = append(row, FormatOptional(o.StartOffset), epoch, o.GetMetadata())
		}
		if len(consumers) > 0 {
			row = append(row, consumers[fmt.Sprint(o.GetTopic(), "-", o.GetPartition())])
		}
		t.Row(row...)
	}
	return t
}

// PrintEndsUnknown explains why the table has no end offsets and no lag.
func (a *AdminFlags) PrintEndsUnknown(reason string) error {
	if reason == "" {
		return nil
	}
	_, err := fmt.Printf("The end offsets of some partitions are unknown: %s\n", table.Plain(reason))
	return err
}
