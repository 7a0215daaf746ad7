package moves_test

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/cluster/clustertest"
)

func TestTakeWithoutTheLog(t *testing.T) {
	for name, hide := range map[string]func(*clustertest.Broker){
		"not listed":   func(b *clustertest.Broker) { b.Topics["__consumer_offsets"] = clustertest.Topic{IsHidden: true} },
		"not readable": func(b *clustertest.Broker) { b.Refusals[kmsg.Fetch] = kerr.TopicAuthorizationFailed.Code },
	} {
		inWorld(t, name+"/only offsets", func(w *world) {
			w.must(outsider("g").commit(w.broker, 7))
			w.changeBroker(hide)
			w.expect(take, "or add --force")
			w.expectOwner(w.broker, 7)
			plan := forceTake
			plan.DryRun = true
			w.expect(plan, "kcoord may overlook transactional commits without a member")
			w.expect(forceTake, "moved")
			w.expectOwner(w.kcoord, 7)
		})
		inWorld(t, name+"/the account sees only some topics", func(w *world) {
			w.must(outsider("g").commit(w.broker, 7))
			w.changeBroker(hide)
			w.failWith(func(req kmsg.Request) error {
				if fetch, is := req.(*kmsg.OffsetFetchRequest); is && len(fetch.Topics) == 1 && fetch.Topics[0].Topic != "t" {
					return kerr.TopicAuthorizationFailed
				}
				return nil
			})
			w.expect(forceTake, "refused: the broker may hide some offsets")
			w.expectOwner(w.broker, 7)
		})
		inWorld(t, name+"/an ACL hides one topic", func(w *world) {
			w.must(outsider("g").commit(w.broker, 7))
			w.changeBroker(hide)
			w.changeBroker(func(b *clustertest.Broker) { b.Topics["secret"] = clustertest.Topic{Partitions: 1, IsHidden: true} })
			w.expect(forceTake, "kcoord's account may describe all topics, including secret")
			w.changeBroker(func(b *clustertest.Broker) { b.Refusals[kmsg.DescribeACLs] = kerr.ClusterAuthorizationFailed.Code })
			w.expect(forceTake, "cannot read the ACLs: give kcoord's account Describe on the cluster")
			w.expectOwner(w.broker, 7)
		})
		for _, isConsumer := range []bool{false, true} {
			inWorld(t, name+"/members", func(w *world) {
				m := w.runningAtBroker(isConsumer)
				w.changeBroker(hide)
				w.expect(forceTake, "stop the group's consumers, and add --force")
				w.expectOwner(w.broker, 1)

				do[any](w.broker, group.Leave{LeaveGroupRequest: &kmsg.LeaveGroupRequest{Group: "g", Members: []kmsg.LeaveGroupRequestMember{{MemberID: m.id}}}})
				w.expect(forceTake, "moved")
				w.expectOwner(w.kcoord, 1)
				w.must(join(w.kcoord, "g", isConsumer).commit(w.kcoord, 2))
			})
		}
		inWorld(t, name+"/the partition's first offset is pending", func(w *world) {
			commitInTxn(w.broker, "g", 7)
			w.changeBroker(hide)
			w.expect(forceTake, "has pending offsets")
			endTxn(w.broker, true)
			w.expect(forceTake, "moved")
			w.expectOwner(w.kcoord, 7)
		})
	}
}
