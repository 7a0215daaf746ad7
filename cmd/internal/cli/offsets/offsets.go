// Package offsets implements kcoord offsets, which lists, changes, imports and exports committed offsets.
package offsets

import (
	"context"
	"errors"
	"strconv"
	"strings"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
)

// Command is kcoord offsets.
type Command struct {
	cli.AdminFlags

	List   listCommand   `cmd:"" help:"List the committed offsets of a group, and its lag."`
	Reset  resetCommand  `cmd:"" help:"Reset offsets to a position in the topic, for example its beginning."`
	Set    setCommand    `cmd:"" help:"Set the offsets of single partitions."`
	Delete deleteCommand `cmd:"" help:"Delete committed offsets."`
	Apply  applyCommand  `cmd:"" help:"Apply a plan that another offsets command printed with -o json or yaml."`
	Import importCommand `cmd:"" help:"Copy offsets from the broker's own coordinator to kcoord."`
	Export exportCommand `cmd:"" help:"Copy offsets from kcoord to the broker's own coordinator."`
}

// topicFlags select partitions in the same way as Kafka's tools.
type topicFlags struct {
	Topic     []string `sep:"none" placeholder:"TOPIC[:P,P]" help:"Topic, optionally with partitions. May be repeated."`
	AllTopics bool     `help:"All topics for which the group has offsets."`
}

// partitions returns the selected partitions, or nil for --all-topics.
func (f *topicFlags) partitions() ([]*adminpb.TopicPartitions, error) {
	if (len(f.Topic) == 0) != f.AllTopics {
		return nil, usererror.Mark(errors.New("select topics with either --topic TOPIC, --topic TOPIC:0,1 or --all-topics"))
	}
	var selected []*adminpb.TopicPartitions
	for _, arg := range f.Topic {
		topic, partitions, hasPartitions := strings.Cut(arg, ":")
		tp := &adminpb.TopicPartitions{Topic: topic}
		for n := range strings.SplitSeq(partitions, ",") {
			if !hasPartitions {
				break
			}
			p, err := strconv.ParseInt(n, 10, 32)
			if err != nil || p < 0 {
				return nil, usererror.Errorf("--topic %s: use the form TOPIC or TOPIC:0,1", arg)
			}
			tp.Partitions = append(tp.Partitions, int32(p))
		}
		selected = append(selected, tp)
	}
	return selected, nil
}

type listCommand struct {
	Group string   `arg:"" help:"Group id."`
	Topic []string `placeholder:"TOPIC" help:"List only the offsets of these topics."`
}

// Run lists the committed offsets of a group.
func (l *listCommand) Run(ctx context.Context, a *cli.AdminFlags) error {
	req := &adminpb.ListOffsetsRequest{Group: l.Group}
	for _, t := range l.Topic {
		req.Partitions = append(req.Partitions, &adminpb.TopicPartitions{Topic: t})
	}
	return a.CallAPI(ctx, func(ctx context.Context, api cli.API) error {
		resp, err := api.ListOffsets(ctx, req)
		if err != nil {
			return err
		}
		if err := a.Print(resp, a.OffsetTable(resp.GetOffsets(), nil), "no offsets are committed"); err != nil || a.IsData() {
			return err
		}
		return a.PrintEndsUnknown(resp.GetEndsUnknown())
	})
}
