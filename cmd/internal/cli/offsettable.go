package cli

import (
	"fmt"
	"math"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/internal/text/table"
)

// OffsetTable returns a table with the columns of kafka-consumer-groups. The columns CONSUMER-ID, LAG-TIME and LOST appear only
// if some row has a value for them.
func (a *AdminFlags) OffsetTable(offsets []*adminpb.PartitionOffset, consumers map[string]string) *table.Table {
	header := []string{"TOPIC", ">PARTITION", ">CURRENT-OFFSET", ">LOG-END-OFFSET", ">LAG"}
	wide := a.Output == "wide"
	if wide {
		header = append(header, ">LOG-START-OFFSET", ">LEADER-EPOCH", "METADATA")
	}
	if len(consumers) > 0 {
		header = append(header, "CONSUMER-ID")
	}
	hasTimes := slices.ContainsFunc(offsets, HasLagTime)
	if hasTimes {
		header = append(header, ">LAG-TIME")
	}
	hasLost := slices.ContainsFunc(offsets, HasLost)
	if hasLost {
		header = append(header, ">LOST")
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
		if hasTimes {
			row = append(row, FormatLagTime(o.LagSeconds))
		}
		if hasLost {
			row = append(row, FormatOptional(o.LostRecords))
		}
		t.Row(row...)
	}
	return t
}

// HasLagTime reports whether a group or partition needs the column LAG-TIME.
func HasLagTime[T interface{ GetLagSeconds() float64 }](row T) bool { return row.GetLagSeconds() > 0 }

// HasLost reports whether a group or partition needs the column LOST.
func HasLost[T interface{ GetLostRecords() int64 }](row T) bool { return row.GetLostRecords() > 0 }

// lostNote explains the column LOST to the user.
const lostNote = "LOST counts the records that the broker deleted before the group committed them."

// PrintLagNotes explains the values of OffsetTable that do not follow from the offsets, and why some are missing.
func (a *AdminFlags) PrintLagNotes(offsets []*adminpb.PartitionOffset, endsUnknown string, isShare bool) error {
	note := func(format string, applies func(*adminpb.PartitionOffset) bool) {
		var topics []string
		for _, o := range offsets {
			if applies(o) {
				topics = append(topics, table.Plain(o.GetTopic()))
			}
		}
		slices.Sort(topics)
		if topics != nil {
			Warnf(format, strings.Join(slices.Compact(topics), ", "))
		}
	}
	if slices.ContainsFunc(offsets, HasLost) {
		fmt.Fprintln(os.Stderr, lostNote)
	}
	note("Warning: some offsets in %s are beyond the end of the log, so consumers will skip records or be reset. kcoord offsets reset corrects them.",
		func(o *adminpb.PartitionOffset) bool { return o.GetLag() < 0 })
	note("Some offsets in %s are 1 below the start of the log. The deleted offset is usually a transaction marker, so it does not count as lost.",
		func(o *adminpb.PartitionOffset) bool {
			return o.Lag != nil && o.GetStartOffset() == o.GetOffset()+1 && !HasLost(o) && !o.GetUnsubscribed()
		})
	note("No member subscribes to %s, so the records there do not count as lag.\n", (*adminpb.PartitionOffset).GetUnsubscribed)
	note("Only markers or aborted records follow some offsets in %s. They are no lag.\n", func(o *adminpb.PartitionOffset) bool {
		return !isShare && o.Lag != nil && o.GetLag() == 0 && !o.GetUnsubscribed() && max(o.GetOffset(), o.GetStartOffset()) < o.GetEndOffset()
	})
	note("kcoord's account may not read %s, so markers and aborted records count as lag, and LAG-TIME is an estimate.\n", (*adminpb.PartitionOffset).GetReadDenied)
	return a.PrintEndsUnknown(endsUnknown)
}

// FormatLagTime formats a lag in seconds with its two largest units, such as "3m20s". It returns "" for nil.
func FormatLagTime(seconds *float64) string {
	const minute, hour, day = 60, 3600, 86_400
	if seconds == nil {
		return ""
	}
	switch s := int64(math.Round(*seconds)); {
	case *seconds > 0 && *seconds < 1:
		return "<1s"
	case s < minute:
		return fmt.Sprintf("%ds", s)
	case s < hour:
		return fmt.Sprintf("%dm%02ds", s/minute, s%minute)
	case s < day:
		return fmt.Sprintf("%dh%02dm", s/hour, s%hour/minute)
	default:
		return fmt.Sprintf("%dd%02dh", s/day, s%day/hour)
	}
}

// PrintEndsUnknown explains why the table has no end offsets and no lag.
func (a *AdminFlags) PrintEndsUnknown(reason string) error {
	if reason == "" {
		return nil
	}
	_, err := fmt.Printf("The end offsets of some partitions are unknown: %s\n", table.Plain(reason))
	return err
}
