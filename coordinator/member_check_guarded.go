package coordinator

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/membercheck"
	"github.com/kcoord/kcoord/internal/model/ownership"
	"github.com/kcoord/kcoord/internal/wait"
)

// checkGuarded checks a commit to a guarded group: a group of the broker whose commits must name a current member. It returns the
// error code with which kcoord refuses the commit, or 0. If it returns an error, the client must send the commit again.
func (n *Node) checkGuarded(ctx context.Context, id string, c *ownership.Commit) (int16, error) {
	r := txnCommitOf(id, c)
	check := func(committed map[entity.TopicPartition]int64) (group.TxnCommitted, error) {
		resp, err := n.groups.Ask(group.GuardedCommit{TxnCommit: r.TxnCommit, Committed: committed})
		done, _ := resp.(group.TxnCommitted)
		return done, err
	}
	done, err := check(nil)
	var lastCommit time.Time
	if err == nil && done.Legacy == group.LegacyDenied {
		var committed map[entity.TopicPartition]int64
		if committed, lastCommit, err = n.offsetsAtBroker(ctx, id); err == nil {
			done, err = check(committed)
		}
	}
	refused, isRefused := refusedMember(r, done)
	if err != nil || !isRefused {
		return firstCode(done), err
	}
	resp, _ := wait.Reply(ctx, func(reply func(txn.Response, error)) { n.Txn(refused, reply) }) // ignore errors: this request can fail because the broker owns the transactional id
	if done.Legacy == group.LegacyDenied {
		noted, _ := resp.(txn.RefusalNoted)
		err = n.beginRefusal(r, noted.Since, lastCommit)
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

// offsetsAtBroker returns a group's offsets at the broker, and an upper bound for the time of the group's latest commit. It omits
// the offsets that kcoord's own account may not read. So kcoord knows no safe offset for those partitions. If an operator resets
// the group after a refused commit, they go back to the start of their logs.
func (n *Node) offsetsAtBroker(ctx context.Context, id string) (map[entity.TopicPartition]int64, time.Time, error) {
	ctx, cancel := context.WithTimeout(ctx, brokerWait)
	defer cancel()
	g := &cluster.Group{ListGroupsResponseGroup: kmsg.ListGroupsResponseGroup{Group: id}}
	if err := cluster.AddOffsets(ctx, n.Cluster(), []*cluster.Group{g}); err != nil && !errors.Is(err, kerr.GroupAuthorizationFailed) {
		return nil, time.Time{}, err
	}
	committed := map[entity.TopicPartition]int64{}
	for _, o := range g.Offsets {
		if o.Offset >= 0 {
			committed[o.TopicPartition()] = o.Offset
		}
	}
	if len(committed) == 0 {
		return committed, time.Time{}, nil
	}
	if n.watcher.Sync(ctx, id) == nil {
		if watched, _ := n.watcher.Find(id); !watched.Committed.IsZero() {
			return committed, watched.Committed, nil
		}
	}
	return committed, time.Now(), nil
}

// followGuarded looks in a report for the groups that the broker owns and whose commits kcoord has refused. It passes each such
// group's current offsets at the broker to the group's shard. The shard then notices if an offset has moved beyond its value from
// before the refusal. That shows in the next report, not in the given one.
func (n *Node) followGuarded(report membercheck.Report) {
	for _, g := range report.Groups {
		if !g.Refusals.IsGuarded || !g.Refusals.Passed.IsZero() {
			continue
		}
		follow := membercheck.Follow{Group: g.ID}
		for _, sample := range n.watcher.Current(g.ID) {
			for _, c := range sample.Changes {
				o := membercheck.Offset{TopicPartition: entity.PartitionOf(c.Topic, c.Partition), TopicID: c.After.TopicID, Offset: c.After.Offset}
				follow.Offsets = append(follow.Offsets, o)
			}
		}
		_, _ = n.groups.Ask(follow) // the next report tries again
	}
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
