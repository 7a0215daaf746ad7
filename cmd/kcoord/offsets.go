package main

import (
	"context"
	"errors"
	"strconv"
	"strings"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
)

type offsetsCommand struct {
	adminFlags

	List   offsetsListCommand   `cmd:"" help:"List the committed offsets of a group, and its lag."`
	Reset  offsetsResetCommand  `cmd:"" help:"Reset offsets to a position in the topic, for example its beginning."`
	Set    offsetsSetCommand    `cmd:"" help:"Set the offsets of single partitions."`
	Delete offsetsDeleteCommand `cmd:"" help:"Delete committed offsets."`
	Apply  offsetsApplyCommand  `cmd:"" help:"Apply a plan that another offsets command printed with -o json or yaml."`
	Import offsetsImportCommand `cmd:"" help:"Copy offsets from the broker's own coordinator to kcoord."`
	Export offsetsExportCommand `cmd:"" help:"Copy offsets from kcoord to the broker's own coordinator."`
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

type offsetsListCommand struct {
	Group string   `arg:"" help:"Group id."`
	Topic []string `placeholder:"TOPIC" help:"List only the offsets of these topics."`
}

// Run lists the committed offsets of a group.
func (l *offsetsListCommand) Run(ctx context.Context, a *adminFlags) error {
	req := &adminpb.ListOffsetsRequest{Group: l.Group}
	for _, t := range l.Topic {
		req.Partitions = append(req.Partitions, &adminpb.TopicPartitions{Topic: t})
	}
	return a.callAPI(ctx, func(ctx context.Context, api api) error {
		resp, err := api.ListOffsets(ctx, req)
		if err != nil {
			return err
		}
		if err := a.print(resp, a.offsetTable(resp.GetOffsets(), nil), "no offsets are committed"); err != nil || a.isData() {
			return err
		}
		return a.printEndsUnknown(resp.GetEndsUnknown())
	})
}
