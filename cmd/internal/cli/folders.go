package cli

import (
	"context"
	"fmt"
	"strings"

	"github.com/kcoord/kcoord/cmd/internal/cli/logdir"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
)

// Folders reads the coordinators' topics from the log folders of brokers, and shows how far the read has come.
type Folders struct {
	logdir.Reader
	*Progress
	logs []logdir.Log
}

// OpenFolders finds the replicas in some folders.
func OpenFolders(paths []string, topics ...string) (*Folders, error) {
	logs, unfinished, err := logdir.FindWithUnfinished(paths, topics...)
	if err != nil {
		return nil, err
	}
	f := &Folders{Progress: NewProgress(), logs: logs}
	f.OnRead = f.Add
	f.OnTorn = func(d logdir.Damage) { f.Warn("%v", d) }
	for _, l := range unfinished {
		f.Warn("%s is the only folder of its partition, but it is an unfinished copy: name it to read it anyway", l.Path)
	}
	return f, nil
}

// Partitions returns the partitions of a topic with their replicas.
func (f *Folders) Partitions(ctx context.Context, topic string) ([]logdir.Partition, error) {
	var lastSegments int64
	for _, l := range f.logs {
		if l.Topic == topic && len(l.Segments) > 0 {
			lastSegments += l.Segments[len(l.Segments)-1].Size
		}
	}
	f.Begin("comparing the replicas of "+topic, lastSegments)
	return f.Replicas(ctx, f.logs, topic)
}

// NoPartitions is the error for folders without the coordinators' topics.
func NoPartitions(paths []string) error {
	return usererror.Errorf("%s: found no folder such as %s-0 with a segment: name the folders in the brokers' log.dirs", strings.Join(paths, ", "), logdir.OffsetsTopic)
}

// DescribeMissing names the partitions of a topic that no folder has.
func DescribeMissing(topic string, missing []int32, count int) string {
	return fmt.Sprintf("%s has %d partitions, but no folder has %s", topic, count, NamePartitions(missing))
}

// NamePartitions returns, for example, "partition 3" or "partitions 0-2,7".
func NamePartitions(numbers []int32) string {
	if len(numbers) == 1 {
		return "partition " + FormatRanges(numbers)
	}
	return "partitions " + FormatRanges(numbers)
}
