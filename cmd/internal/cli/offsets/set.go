package offsets

import (
	"context"
	"strconv"
	"strings"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
)

type setCommand struct {
	Group    string   `arg:"" help:"Group id."`
	Offsets  []string `arg:"" sep:"none" placeholder:"TOPIC:PARTITION=OFFSET" help:"New offsets, in the form TOPIC:PARTITION=OFFSET."`
	Metadata string   `help:"Metadata to commit with the offsets."`
	cli.ChangeFlags
}

// Run plans new offsets and commits them.
func (s *setCommand) Run(ctx context.Context, a *cli.AdminFlags) error {
	set := &adminpb.OffsetsToSet{}
	for _, arg := range s.Offsets {
		offsets, err := parseOffsets(arg, s.Metadata)
		if err != nil {
			return err
		}
		set.Offsets = append(set.Offsets, offsets...)
	}
	return planAndApply(ctx, a, &adminpb.PlanOffsetsRequest{Group: s.Group, Target: &adminpb.PlanOffsetsRequest_Set{Set: set}}, &s.ChangeFlags)
}

// parseOffsets parses TOPIC:PARTITION=OFFSET. The partition may be a list like 0-2,5.
func parseOffsets(arg, metadata string) (offsets []*adminpb.OffsetToSet, _ error) {
	place, offset, _ := strings.Cut(arg, "=")
	colon := strings.LastIndexByte(place, ':')
	partitions, ok := cli.ParseRanges(place[colon+1:])
	n, err := strconv.ParseInt(offset, 10, 64)
	if colon <= 0 || !ok || err != nil || n < 0 {
		return nil, usererror.Errorf("%s: use the form TOPIC:PARTITION=OFFSET", arg)
	}
	for _, p := range partitions {
		offsets = append(offsets, &adminpb.OffsetToSet{Topic: place[:colon], Partition: p, Offset: n, Metadata: metadata})
	}
	return offsets, nil
}
