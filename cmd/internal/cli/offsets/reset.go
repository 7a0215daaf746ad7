package offsets

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
)

type resetCommand struct {
	Group string `arg:"" help:"Group id."`
	topicFlags
	ToEarliest bool           `xor:"target" help:"Reset to the beginning of each partition."`
	ToLatest   bool           `xor:"target" help:"Reset to the end of each partition."`
	ToOffset   *int64         `xor:"target" placeholder:"N" help:"Reset to this offset."`
	ToDatetime string         `xor:"target" placeholder:"TIME" help:"Reset to the first record since this time, for example 2026-09-01 or 2026-09-01T12:00:00Z. The default time zone is UTC."`
	ByDuration *time.Duration `xor:"target" placeholder:"DURATION" help:"Reset to the first record that is younger than this, for example 2h30m, 1d or PT1H."`
	ShiftBy    *int64         `xor:"target" placeholder:"N" help:"Move the offset forward by N records. A negative N moves it back."`
	cli.ChangeFlags
}

// Run plans a reset and applies it.
func (r *resetCommand) Run(ctx context.Context, a *cli.AdminFlags) error {
	partitions, err := r.partitions()
	if err != nil {
		return err
	}
	req := &adminpb.PlanOffsetsRequest{Group: r.Group, Partitions: partitions}
	if err := r.setTarget(req, time.Now()); err != nil {
		return err
	}
	return planAndApply(ctx, a, req, &r.ChangeFlags)
}

func (r *resetCommand) setTarget(req *adminpb.PlanOffsetsRequest, now time.Time) error {
	switch {
	case r.ToEarliest:
		req.Target = &adminpb.PlanOffsetsRequest_Earliest{Earliest: true}
	case r.ToLatest:
		req.Target = &adminpb.PlanOffsetsRequest_Latest{Latest: true}
	case r.ToOffset != nil:
		req.Target = &adminpb.PlanOffsetsRequest_Offset{Offset: *r.ToOffset}
	case r.ByDuration != nil:
		req.Target = &adminpb.PlanOffsetsRequest_Timestamp{Timestamp: max(now.Add(-*r.ByDuration).UnixMilli(), 0)}
	case r.ShiftBy != nil:
		req.Target = &adminpb.PlanOffsetsRequest_ShiftBy{ShiftBy: *r.ShiftBy}
	case r.ToDatetime != "":
		at, err := parseTime(r.ToDatetime)
		if err != nil {
			return usererror.Errorf("--to-datetime: %w", err)
		}
		req.Target = &adminpb.PlanOffsetsRequest_Timestamp{Timestamp: at.UnixMilli()}
	default:
		return usererror.Mark(errors.New("choose the new position with --to-earliest, --to-latest, --to-offset, --to-datetime, --by-duration or --shift-by"))
	}
	return nil
}

// parseTime parses a date, or a date and a time. Without a zone it is in UTC, as for kafka-consumer-groups.
func parseTime(s string) (time.Time, error) {
	s = strings.Replace(s, " ", "T", 1)
	for _, clock := range []string{"T15:04:05", "T15:04", ""} {
		for _, zone := range []string{"", "Z07:00", "Z0700", "Z07"} {
			if at, err := time.Parse("2006-01-02"+clock+zone, s); err == nil {
				return at, nil
			}
		}
	}
	return time.Time{}, fmt.Errorf("%q is not a time: use the form 2026-09-01 or 2026-09-01T12:00:00Z", s)
}
