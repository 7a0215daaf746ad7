package coordinator

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/ownership"
	"github.com/kcoord/kcoord/internal/wait"
)

// checkGuarded checks a commit to a guarded group: a group of the broker whose commits must name a current member. It returns the
// error code with which kcoord refuses the commit, or 0. If it returns an error, the client must send the commit again.
func (n *Node) checkGuarded(ctx context.Context, id string, c *ownership.Commit) (int16, error) {
	r := txnCommitOf(id, c)
	resp, err := n.groups.Ask(group.GuardedCommit{TxnCommit: r.TxnCommit})
	done, _ := resp.(group.TxnCommitted)
	if refused, isRefused := refusedMember(r, done); isRefused {
		_, _ = wait.Reply(ctx, func(reply func(txn.Response, error)) { n.Txn(refused, reply) }) // fails if the broker owns the transactional id
	}
	return firstCode(done), err
}

func txnCommitOf(id string, c *ownership.Commit) TxnCommit {
	req := &kmsg.TxnOffsetCommitRequest{
		Version: c.Version, Group: id, TransactionalID: c.By.TransactionalID, ProducerID: c.ProducerID, ProducerEpoch: c.Epoch,
		MemberID: c.By.MemberID, Generation: c.By.Generation,
	}
	for _, o := range c.Offsets {
		req.Topics = append(req.Topics, kmsg.TxnOffsetCommitRequestTopic{
			Topic: o.Topic, TopicID: o.TopicID, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Partition: o.Partition, Offset: o.Offset}},
		})
	}
	r := TxnCommit{Client: txn.Client{ID: c.By.ClientID, Host: c.By.Host, Principal: c.By.Principal}}
	r.TxnCommit = group.TxnCommit{TxnOffsetCommitRequest: req, HasMember: c.Version >= 3, By: c.By}
	return r
}

// expireGuards asks the broker whether it still has the idle groups whose commits kcoord checks. For the groups that the broker
// no longer has, this ends the check.
func (n *Node) expireGuards() {
	var questions []ownership.Question
	_ = n.owners.EachRecord(entity.Group, func(id, label string) { // the next call tries again
		if label == ownership.Guard {
			questions = append(questions, ownership.Question{Name: entity.Name{Kind: entity.Group, ID: id}, NoWait: true})
		}
	})
	if len(questions) > 0 {
		n.owners.Owners(n.ctx, questions)
	}
}
