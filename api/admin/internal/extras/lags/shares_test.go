package lags

import (
	"context"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/cluster/clustertest"
	"github.com/kcoord/kcoord/internal/extras/lag"
)

// shareBroker has the share group "queue", which starts at offset 10 of jobs-0.
type shareBroker struct {
	*clustertest.Broker
	lag  int64
	code int16
	more []kmsg.DescribeShareGroupOffsetsResponseGroupTopicPartition
}

func (b shareBroker) Send(ctx context.Context, node int32, req kmsg.Request) (kmsg.Response, error) {
	if req.Key() != kmsg.DescribeShareGroupOffsets.Int16() {
		return b.Broker.Send(ctx, node, req)
	}
	topic := kmsg.DescribeShareGroupOffsetsResponseGroupTopic{
		Topic: "jobs", Partitions: []kmsg.DescribeShareGroupOffsetsResponseGroupTopicPartition{{StartOffset: 10, Lag: b.lag, ErrorCode: b.code}},
	}
	topic.Partitions = append(topic.Partitions, b.more...)
	return &kmsg.DescribeShareGroupOffsetsResponse{
		Groups: []kmsg.DescribeShareGroupOffsetsResponseGroup{{GroupID: "queue", Topics: []kmsg.DescribeShareGroupOffsetsResponseGroupTopic{topic}}},
	}, nil
}

func TestLagOfShareGroups(t *testing.T) {
	for name, tc := range map[string]struct {
		broker   shareBroker
		want     int64
		unjudged string
	}{
		"partly finished":  {broker: shareBroker{lag: 700}, want: 700},
		"finished":         {},
		"before Kafka 4.2": {broker: shareBroker{lag: -1}, want: 980},
		"failure":          {broker: shareBroker{lag: 700, code: kerr.UnknownServerError.Code}, unjudged: "UNKNOWN_SERVER_ERROR"},
	} {
		tc.broker.Broker = clustertest.New()
		tc.broker.Groups = map[string]clustertest.Group{"queue": {Type: cluster.ShareGroup}, "other": {Type: cluster.ClassicGroup}}
		s := &Service{Logs: logsWith(lag.Ranges{"jobs": {0: {Start: 20, End: 1000}}})}
		s.Logs.shares.refresh(t.Context(), cluster.New(tc.broker))
		groups, err := s.Logs.shares.all()
		if err != nil || len(groups) != 1 {
			t.Fatal(name, groups, err)
		}
		snapshot := s.Logs.snapshotOf(t.Context(), groups, lag.Rules{}, nil)
		g, _ := snapshot.Find(0, "queue")
		if f := snapshot.Facts(&g); f.Records != tc.want || f.Lost != 0 || !strings.Contains(f.Unjudged, tc.unjudged) || snapshot.IsComplete() != (tc.unjudged == "") {
			t.Errorf("%s: the facts are %+v", name, f)
		}
		d := s.Describe(t.Context(), groups)[0]
		if (d.EndsUnknown == nil) != (tc.unjudged == "") || d.EndsUnknown == nil && *d.Partitions[0].Records() != tc.want {
			t.Errorf("%s: the details are %+v", name, d)
		}
	}
}

func TestShareGroupWithoutOneLeader(t *testing.T) {
	for name, logs := range map[string]map[int32]lag.Range{
		"no leader":          {0: {End: 1000}},
		"the leader is back": {0: {End: 1000}, 1: {End: 50}},
	} {
		b := shareBroker{Broker: clustertest.New(), lag: 700}
		b.more = []kmsg.DescribeShareGroupOffsetsResponseGroupTopicPartition{{Partition: 1, ErrorCode: kerr.LeaderNotAvailable.Code}}
		b.Groups = map[string]clustertest.Group{"queue": {Type: cluster.ShareGroup}}
		s := &Service{Logs: logsWith(lag.Ranges{"jobs": logs})}
		groups := s.Logs.shares.list(cluster.New(b)).shares
		snapshot := s.Logs.snapshotOf(t.Context(), groups, lag.Rules{}, nil)
		g, _ := snapshot.Find(0, "queue")
		if f := snapshot.Facts(&g); f.Records != 700 || f.WithoutEnd != 1 || f.Uncommitted != 0 || snapshot.IsComplete() {
			t.Errorf("%s: the facts are %+v", name, f)
		}
		d := s.Describe(t.Context(), groups)[0]
		if d.EndsUnknown == nil || len(d.Partitions) != 2 || *d.Partitions[0].Records() != 700 || d.Partitions[1].Records() != nil {
			t.Errorf("%s: the details are %+v", name, d)
		}
	}
}
