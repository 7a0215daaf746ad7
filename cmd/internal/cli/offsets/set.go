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
		o, err := parseOffset(arg)
		if err != nil {
			return err
		}
		o.Metadata = s.Metadata
		set.Offsets = append(set.Offsets, o)
	}
	return planAndApply(ctx, a, &adminpb.PlanOffsetsRequest{Group: s.Group, Target: &adminpb.PlanOffsetsRequest_Set{Set: set}}, &s.ChangeFlags)
}

// parseOffset parses TOPIC:PARTITION=OFFSET.
func parseOffset(arg string) (*adminpb.OffsetToSet, error) {
	place, offset, ok := strings.Cut(arg, "=")
	colon := strings.LastIndexByte(place, ':')
	if ok && colon > 0 {
		p, err := strconv.ParseInt(place[colon+1:], 10, 32)
		n, err2 := strconv.ParseInt(offset, 10, 64)
		if err == nil && err2 == nil && p >= 0 && n >= 0 {
			return &adminpb.OffsetToSet{Topic: place[:colon], Partition: int32(p), Offset: n}, nil
		}
	}
	return nil, usererror.Errorf("%s: use the form TOPIC:PARTITION=OFFSET", arg)
}
