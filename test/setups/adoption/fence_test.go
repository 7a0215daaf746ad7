//go:build kafka

package adoption

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// TestOutsiderCommit sends offsets to an empty group of kcoord, with a member id that the group never had. A transaction
// of the broker must not get past the fence by making kcoord give the group back.
func TestOutsiderCommit(t *testing.T) {
	for _, owner := range []string{"kcoord", "broker"} {
		t.Run(owner, func(t *testing.T) {
			name := nameOf(t)
			exempt := name + "-exempt"
			g := startGateway(t, rig.Settings{"broker.transactional.ids": ".*-broker", "transaction.offset.commit.legacy.groups": exempt + "=allow"})
			g.broker.CreateTopic(name, 1, 1)
			c := rig.Alone(g.Node)
			c.Commit(name, name, 900)
			c.Commit(exempt, name, 900)
			client := g.Franz(t, kgo.TransactionalID(name), kgo.MaxVersions(kversion.V3_7_0()))
			id, epoch, err := client.ProducerID(t.Context())
			rig.Check(t, err)
			send := func(group string, generation int32) error {
				added, err := (&kmsg.AddOffsetsToTxnRequest{TransactionalID: name, ProducerID: id, ProducerEpoch: epoch, Group: group}).RequestWith(t.Context(), client)
				if err != nil || added.ErrorCode != 0 {
					return fmt.Errorf("AddOffsetsToTxn: %+v, %w", added, err)
				}
				resp, err := (&kmsg.TxnOffsetCommitRequest{
					TransactionalID: name, ProducerID: id, ProducerEpoch: epoch, Group: group, MemberID: "never-a-member", Generation: generation,
					Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: name, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: 5}}}},
				}).RequestWith(t.Context(), client)
				if err != nil {
					return err
				}
				return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
			}

			for _, generation := range []int32{-1, 1} {
				rig.Retry(t, "the refusal of the outsider", func() error {
					err := send(name, generation)
					if err == nil {
						t.Fatalf("generation %d: the offset is accepted", generation)
					}
					if errors.Is(err, kerr.UnknownMemberID) {
						return nil
					}
					return err
				})
			}
			rig.Await(t, "a log line with the cure", func() bool {
				return strings.Contains(g.Log(), "kcoord groups cure "+name)
			})
			rig.Retry(t, "the offset of the exempt group", func() error { return send(exempt, -1) })
			ended, err := (&kmsg.EndTxnRequest{TransactionalID: name, ProducerID: id, ProducerEpoch: epoch, Commit: true}).RequestWith(t.Context(), client)
			rig.Check(t, err)
			rig.Check(t, kerr.ErrorForCode(ended.ErrorCode))
			rig.Await(t, "the commit of the exempt group's offset", func() bool {
				offsets, _ := kadm.NewClient(client).FetchOffsets(t.Context(), exempt)
				return offsets[name][0].At == 5
			})
			// Only a list shows the offset. Consumers wait until the cure, because a plain commit wrote it.
			listed, err := kadm.NewClient(client).FetchOffsets(t.Context(), name)
			if got := listed[name][0].At; err != nil || got != 900 {
				t.Errorf("the offset is %d, want 900: %v", got, err)
			}
		})
	}
}
