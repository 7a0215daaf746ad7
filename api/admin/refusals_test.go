package admin

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/internal/model/membercheck"
	"github.com/kcoord/kcoord/internal/wait"
)

// refusedApp commits to the group g in transactions, and goes on after a refusal.
type refusedApp struct {
	*harness
	member    string
	epoch     int16
	producer  int64
	positions [2]int64
}

func (a *refusedApp) send(partition int32, member string, generation int32) {
	a.positions[partition]++
	done := ask[group.TxnCommitted](a.t, a.node, group.TxnCommit{HasMember: true, By: history.Actor{ClientID: "pay"}, TxnOffsetCommitRequest: &kmsg.TxnOffsetCommitRequest{
		Version: 3, TransactionalID: "pay-1", ProducerID: a.producer, ProducerEpoch: a.epoch, Group: "g", MemberID: member, Generation: generation,
		Topics: []kmsg.TxnOffsetCommitRequestTopic{{
			Topic: "orders", Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Partition: partition, Offset: a.positions[partition]}},
		}},
	}})
	marker := group.Marker{Producer: 7, Epoch: a.epoch, Commit: done.Topics[0].Partitions[0].ErrorCode == 0}
	wait.Reply(a.t.Context(), func(reply func(group.Response, error)) {
		a.node.Marker(int32(coordinator.ShardOf("g", 2)), marker, reply)
	})
}

func (a *refusedApp) wait(d time.Duration) {
	for ; d > 0; d -= 10 * time.Second {
		<-time.After(10 * time.Second)
		ask[any](a.t, a.node, group.Heartbeat{HeartbeatRequest: &kmsg.HeartbeatRequest{Group: "g", MemberID: a.member, Generation: 1}})
	}
}

func (a *refusedApp) run(steps string) {
	actions := map[string]func(){
		"offsets":  func() { a.commit("g", 0, 10); a.commit("g", 1, 10) },
		"join":     func() { a.member = a.join("g") },
		"nameless": func() { a.send(0, "", -1) },
		"other":    func() { a.send(1, "", -1) },
		"stale":    func() { a.send(0, a.member, 0) },
		"named":    func() { a.send(0, a.member, 1) },
		"cure": func() {
			s, _ := a.node.Inspect(a.t.Context(), entity.Name{Kind: entity.Group, ID: "g"})
			ask[bool](a.t, a.node, group.EndRefusals{Group: "g", Refusals: membercheck.Decode(s.Records[membercheck.Label]).Count})
		},
		"broker": func() { a.producer = -1 },
		"tool": func() {
			req := &kmsg.OffsetCommitRequest{Group: "g", Generation: -1, RetentionTimeMillis: -1, Topics: []kmsg.OffsetCommitRequestTopic{{
				Topic: "orders", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: 2}},
			}}}
			ask[any](a.t, a.node, &group.CommitBy{Commit: group.Commit{OffsetCommitRequest: req}, Sender: group.NewSender(history.Actor{ClientID: "adminclient-1"}, 1)})
		},
		"20s":      func() { a.wait(20 * time.Second) },
		"20m":      func() { a.wait(20 * time.Minute) },
		"3h":       func() { <-time.After(3 * time.Hour) },
		"producer": func() { a.epoch++ },
		"rewind":   func() { a.positions = [2]int64{10, 10} },
		"delete":   func() { ask[any](a.t, a.node, group.Delete{Group: "g"}) },
		"exempt": func() {
			a.node.Configure(group.Config{Retention: time.Hour, RetentionCheckInterval: time.Minute, LegacyTxnCommit: group.AllowLegacy})
		},
	}
	a.producer = 7
	actions["rewind"]()
	a.wait(20 * time.Second)
	for step := range strings.FieldsSeq(steps) {
		actions[step]()
	}
}

func TestFindingsAboutRefusals(t *testing.T) {
	const refused, cure = " nameless nameless nameless 20s ", "kcoord groups cure g"
	for steps, want := range map[string][]string{
		"offsets join" + refused + "20m": {"commits-refused", `3 transactional commits without a member`, `the last one from client "pay"`, "for orders", cure},
		"offsets join nameless":          {"commits-refused"},
		"offsets nameless 20m":           {"commits-refused"},
		"nameless":                       {"commits-refused", cure},
		"offsets" + refused + "3h":       {"commits-refused"},
		refused + "delete":               {"commits-refused"},
		"offsets tool 20s":               {"reset"},
		"offsets tool 20s nameless":      {"commits-refused"},

		"offsets" + refused + "cure":                                 {""},
		"offsets" + refused + "cure exempt producer rewind nameless": {""},

		"offsets join stale stale stale 20s":                 {""},
		"offsets join stale 20m":                             {"stuck"},
		"offsets join stale 20s stale 20s stale":             {"commits-refused", "ILLEGAL_GENERATION"},
		"offsets join stale 20s named stale 20s stale stale": {""},

		"offsets" + refused + "exempt producer nameless":        {"commits-refused", "4 transactional commits"},
		"offsets" + refused + "exempt producer other":           {"commits-refused", "4 transactional commits"},
		"offsets broker" + refused + "exempt producer nameless": {"commits-refused", "4 transactional commits"},
		"offsets join" + refused + "named":                      {"commits-refused", cure},
	} {
		withFakeTime(t, func(w *harness, s *lagService) {
			(&refusedApp{harness: w}).run(steps)
			resp, err := s.SurveyGroups(w.t.Context(), &adminpb.SurveyGroupsRequest{})
			var kinds, text string
			for _, g := range resp.GetAttention().GetWorst() {
				for _, f := range g.Group.Findings {
					if f.Kind != "not-judged" { // the logs lack the second partition
						kinds, text = kinds+f.Kind, text+f.Text+f.Command
					}
				}
			}
			if err != nil || kinds != want[0] {
				t.Errorf("%s: got %q, want %q: %v", steps, kinds, want[0], err)
			}
			for _, part := range want[1:] {
				if !strings.Contains(text, part) {
					t.Errorf("%s: %q lacks %q", steps, text, part)
				}
			}
		})
	}
}
