//go:build browser

package browser

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// refuse lets a new producer send some transactional commits as a member that the group lacks, or as none.
func (d dev) refuse(name string, as rig.Member, commits int) {
	ctx := d.t.Context()
	client := d.Franz(d.t, kgo.ClientID(name), kgo.TransactionalID(name))
	id, epoch, err := client.ProducerID(ctx)
	rig.Check(d.t, err)
	add := kmsg.AddOffsetsToTxnRequest{TransactionalID: name, ProducerID: id, ProducerEpoch: epoch, Group: as.Group}
	_, err = add.RequestWith(ctx, client)
	rig.Check(d.t, err)
	topics, err := kadm.NewClient(client).ListTopics(ctx, "orders")
	rig.Check(d.t, err)
	commit := kmsg.TxnOffsetCommitRequest{
		TransactionalID: name, ProducerID: id, ProducerEpoch: epoch, Group: as.Group, MemberID: as.ID, Generation: as.Generation,
		Topics: []kmsg.TxnOffsetCommitRequestTopic{{
			Topic: "orders", TopicID: topics["orders"].ID, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: 900, LeaderEpoch: -1}},
		}},
	}
	for range commits {
		resp, err := commit.RequestWith(ctx, client)
		rig.Check(d.t, err)
		if code := resp.Topics[0].Partitions[0].ErrorCode; code != kerr.UnknownMemberID.Code {
			d.t.Fatalf("the commit of %s got %v, want UNKNOWN_MEMBER_ID", name, kerr.ErrorForCode(code))
		}
	}
}

// TestCure resets the group before the refusal, so that its page has an undo to offer. The cure moves no offset.
func TestCure(t *testing.T) {
	const commands = `$$("#attention .copy, #undo .copy, #history .copy").map(e => e.previousElementSibling.textContent)`
	d := startDev(t)
	d.produce(d.client, 10)
	d.commitBehind("billing", 0)
	d.resetAsTool("billing", "adminclient-1")
	b := newTab(t, d.Node)
	b.open("/group?id=billing")
	b.await(commands, "^kcoord offsets undo billing ")

	d.refuse("billing-3", rig.Member{Group: "billing", Generation: -1}, 1)
	cure := "kcoord groups cure billing --admin " + d.Settings["admin"]
	b.open("/transactions")
	b.await(`$$("#refusals .copy").map(e => e.previousElementSibling.textContent)`, "^"+cure+"$")
	b.open("/group?id=billing")
	b.see("#attention", `^Needs attention The group needs a cure: kcoord has refused 1 transactional commit without a member .* "billing-3" at .* `+cure+"Copy")
	b.await(commands, "^"+cure+"$")
	b.expect(`$$("#undo").length`, "0")
	b.inspect("group-refused")

	d.paste(cure + " --keep") // plain commits wrote the offsets, so the cure needs a choice
	b.open("/group?id=billing")
	b.see("#history tbody", `^\w+ \d+ \S+ UTC cure The group's refusals have ended\. No offset has changed\. \S+`)
	b.expect(`$$("#history tbody tr:first-child .command").length`, "0")
	b.await(commands, "^kcoord offsets undo billing ")
	b.follow(`#title a[href^="records"]`)
	b.await(offsetsWithTopicID, "^true,true,true$")
	b.open("/events")
	b.see("#events tbody", " cure billing ")
}

func TestStaleMember(t *testing.T) {
	d := startDev(t)
	d.commit("billing", 0)
	_, generation := d.join("billing", "billing-2").GroupMetadata()
	d.refuse("billing-1", rig.Member{Group: "billing", ID: "gone", Generation: generation}, 1)
	b := newTab(t, d.Node)
	b.open("/")
	b.see("#totals", " Refused groups1$")
	b.follow(`#totals a[href$="#refusals"]`)
	b.see("#refusals tbody", `^billing stale member 1 refusal .* as billing-1$`)
	b.inspect("transactions-stale")
}

func TestSuccessorOfZombie(t *testing.T) {
	d := startDev(t)
	zombie := d.join("billing", "billing-1")
	member, generation := zombie.GroupMetadata()
	zombie.Close()
	d.join("billing", "billing-2")
	d.refuse("billing-1", rig.Member{Group: "billing", ID: member, Generation: generation}, 1)
	b := newTab(t, d.Node)
	b.open("/transactions?id=billing-1")
	b.see("#fences tbody", `offsets-refused billing-2 at \S+ has replaced billing-1 at .* is not a member\. That member left`)
	b.inspect("transactions-zombie")
}
