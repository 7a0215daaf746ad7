package rollback

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/cluster/topiclog"
	mv "github.com/kcoord/kcoord/metadataversion"
	"github.com/kcoord/kcoord/storage/recordbatch"
)

// ReadTopic replays one replica of each partition of a running cluster. It returns the partitions for which it could not read all
// followers. It calls progress with a value that grows from 0 to 1.
func (s *Survey) ReadTopic(ctx context.Context, brokers *cluster.Client, log mv.Log, progress func(done float64)) (unchecked []int32, err error) {
	t, err := topiclog.Open(ctx, brokers, log.String())
	if err != nil {
		return nil, err
	}
	for partition := range int32(t.Partitions) {
		read := func(replica topiclog.Topic, visit func(*recordbatch.Scanned) error) error {
			reader, scan := replica.Reader(partition), (&recordbatch.Scanner{Streaming: true}).Fetches(visit)
			return reader.CatchUp(ctx, func(batches []byte, from int64) (int64, error) {
				progress((float64(partition) + float64(from)/float64(reader.End())) / float64(t.Partitions))
				return scan(batches, from)
			})
		}
		followers, isComplete, err := s.openFollowers(ctx, brokers, log, partition)
		if err != nil {
			return nil, err
		}
		worst, err := WorstReplica(s, log, t, followers, read)
		if err != nil || !isComplete {
			unchecked = append(unchecked, partition)
		}
		replay := s.NewReplay(log, partition)
		if err := read(worst, replay.Visit); errors.Is(err, kerr.LeaderNotAvailable) {
			return nil, fmt.Errorf("%s-%d has no leader", log, partition)
		} else if err != nil {
			return nil, err
		}
		replay.Finish()
	}
	s.Topics = append(s.Topics, Topic{Name: log.String(), Partitions: t.Partitions})
	return unchecked, nil
}

// openFollowers opens the topic on each live follower of a partition. It also reports whether all followers are live.
func (s *Survey) openFollowers(ctx context.Context, brokers *cluster.Client, log mv.Log, partition int32) (all []topiclog.Topic, areLive bool, err error) {
	if s.skipsFollowers {
		return nil, true, nil
	}
	t, live, err := brokers.Topic(ctx, log.String())
	i := slices.IndexFunc(t.Partitions, func(p kmsg.MetadataResponseTopicPartition) bool { return p.Partition == partition })
	if err != nil || i < 0 {
		return nil, false, err
	}
	p := t.Partitions[i]
	for _, node := range p.Replicas {
		if node != p.Leader && slices.Contains(live, node) {
			opened, _ := topiclog.Open(ctx, follower{brokers, node, t}, log.String()) // cannot fail, because follower.Topic returns t without asking a broker
			all = append(all, opened)
		}
	}
	return all, len(all) == len(p.Replicas)-1, nil
}

// debuggingReplica is the replica id of Kafka's own tools. Followers answer it, and it needs only the rights of a consumer.
const debuggingReplica = -2

// followerFetch is the version of the Fetch requests that are sent to follower replicas. Followers refuse versions before 11.
// From version 15 on, the replica id is in another field.
const followerFetch = 12

// follower implements topiclog.Brokers. It redirects the requests that are meant for a partition's leader to one of its
// followers.
type follower struct {
	brokers *cluster.Client
	node    int32
	topic   kmsg.MetadataResponseTopic
}

func (f follower) Topic(context.Context, string) (kmsg.MetadataResponseTopic, []int32, error) {
	return f.topic, nil, nil
}

func (f follower) Leader(ctx context.Context, _ string, _ int32, req kmsg.Request) (kmsg.Response, error) {
	switch req := req.(type) {
	case *kmsg.ListOffsetsRequest:
		req.ReplicaID = debuggingReplica
	case *kmsg.FetchRequest:
		req.Version, req.ReplicaID = followerFetch, debuggingReplica
	}
	return f.brokers.Send(ctx, f.node, req)
}
