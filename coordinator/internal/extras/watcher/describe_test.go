package watcher

import (
	"context"
	"io"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/extras/lag"
	"github.com/kcoord/kcoord/internal/model/entity"
)

// subscriber is a coordinator whose member m reads the topic new, in a consumer group or a streams group.
type subscriber struct {
	Brokers
	kind    kind
	failure error
}

func (b *subscriber) Coordinator(_ context.Context, _ entity.Name, req kmsg.Request) (kmsg.Response, error) {
	switch key := kmsg.Key(req.Key()); {
	case b.failure != nil:
		return nil, b.failure
	case key == kmsg.DescribeGroups:
		return &kmsg.DescribeGroupsResponse{Groups: []kmsg.DescribeGroupsResponseGroup{{Group: "g", State: "Dead"}}}, nil
	case key == kmsg.ConsumerGroupDescribe && b.kind == consumerKind:
		return &kmsg.ConsumerGroupDescribeResponse{Groups: []kmsg.ConsumerGroupDescribeResponseGroup{{
			Group: "g", Members: []kmsg.ConsumerGroupDescribeResponseGroupMember{{MemberID: "m", SubscribedTopicRegex: new("n.*")}, {MemberID: "later"}},
		}}}, nil
	case key == kmsg.StreamsGroupDescribe && b.kind == streamsKind:
		return &kmsg.StreamsGroupDescribeResponse{Groups: []kmsg.StreamsGroupDescribeResponseGroup{{
			Group: "g", Members: []kmsg.StreamsGroupDescribeResponseGroupMember{{MemberID: "m"}},
			Topology: &kmsg.StreamsGroupDescribeResponseGroupTopology{
				Subtopologies: []kmsg.StreamsGroupDescribeResponseGroupTopologySubtopology{{SourceTopics: []string{"new"}}},
			},
		}}}, nil
	}
	return nil, cluster.ErrUnsupported
}

// The members are as release 0.4.0 has stored them.
func TestCoordinatorCompletesSubscriptions(t *testing.T) {
	for _, k := range []kind{consumerKind, streamsKind} {
		synctest.Test(t, func(t *testing.T) {
			g := &group{id: "g", membership: membership{kind: k, members: []*member{{id: "m", mayReadOthers: true, assigned: []assignment{{topic: "new"}}}}}}
			broker := &subscriber{kind: k, failure: io.EOF}
			s := &session{Watcher: &Watcher{o: Options{Shards: 1, Brokers: broker}}, groups: []map[string]*group{{"g": g}}, describer: newDescriber()}
			expect := func(when string, hasLeft bool) {
				s.describeIfDue(t.Context(), new(sync.WaitGroup))
				if s.isDescribing {
					s.applyDescriptions(<-s.descriptions)
				}
				subscription := lag.SubscriptionOf(g.readers(nil))
				if subscription.HasLeft("old") != hasLeft || subscription.HasLeft("new") || len(g.members) != 1 {
					t.Errorf("kind %d, %s: the members read %+v", k, when, g.readers(nil))
				}
			}
			s.noteMembers(g)
			expect("after a failure", false)
			broker.failure = nil
			expect("during the pause", false)
			time.Sleep(describePause)
			expect("after the pause", true)
			if k != streamsKind {
				return
			}
			broker.failure = kerr.GroupAuthorizationFailed
			s.noteMembers(g)
			expect("without the right", false)
			if !new(lag.SubscriptionOf(g.readers(nil))).LacksAssignment(false) {
				t.Error("without the right, the assignment counts as known")
			}
			broker.failure = nil
			time.Sleep(deniedPause)
			expect("with the right again", true)
		})
	}
}
