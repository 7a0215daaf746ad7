package main

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/rawclient"
)

// shortSession is the shortest session timeout that Kafka allows by default.
const shortSession = 6 * time.Second

// badGroups is the number of groups that a fault uses. Names are reused, so that the state which kcoord must keep does
// not grow.
const badGroups = 20

func (b *badRun) sendOnce(ctx context.Context, req kmsg.Request) error {
	w, err := b.dial(ctx)
	if err != nil {
		return err
	}
	defer w.Close()
	_, err = rawclient.Do(w, req, req.ResponseKind())
	return err
}

// joined joins a group with a member id from kcoord. The parameter instance is the group.instance.id, or empty.
func (b *badRun) joined(w *rawclient.Conn, group, instance string) (*kmsg.JoinGroupResponse, error) {
	req := rawclient.JoinRequest(group, "", shortSession)
	if instance != "" {
		req.InstanceID = &instance
	}
	resp, err := rawclient.Do(w, req, kmsg.NewPtrJoinGroupResponse())
	if err != nil || instance != "" {
		return resp, err
	}
	return rawclient.Do(w, rawclient.JoinRequest(group, resp.MemberID, shortSession), resp)
}

func joinNoSync(ctx context.Context, b *badRun, client int) error {
	w, err := b.dial(ctx)
	if err != nil {
		return err
	}
	if _, err = b.joined(w, fmt.Sprintf("unsynced-%d", client/2), ""); err != nil {
		w.Close()
		return err
	}
	wait(ctx, w)
	return nil
}

func joinAndDisconnect(ctx context.Context, b *badRun, _ int) error {
	w, err := b.dial(ctx)
	if err != nil {
		return err
	}
	defer w.Close()
	group := fmt.Sprintf("vanished-%d", time.Now().UnixMilli()/50%badGroups)
	resp, err := rawclient.Do(w, rawclient.JoinRequest(group, "", shortSession), kmsg.NewPtrJoinGroupResponse())
	if err != nil {
		return err
	}
	return w.Send(rawclient.JoinRequest(group, resp.MemberID, shortSession)) // the connection closes before the response
}

func requestMemberID(ctx context.Context, b *badRun, _ int) error {
	return b.sendOnce(ctx, rawclient.JoinRequest("undecided", "", shortSession))
}

// sameInstance acts like several processes with the same group.instance.id.
func sameInstance(ctx context.Context, b *badRun, _ int) error {
	w, err := b.dial(ctx)
	if err != nil {
		return err
	}
	defer w.Close()
	resp, err := b.joined(w, "twins", "one")
	if err != nil {
		return err
	}
	var members []kmsg.JoinGroupResponseMember
	if resp.LeaderID == resp.MemberID {
		members = resp.Members
	}
	req := rawclient.SyncRequest("twins", resp.MemberID, resp.Generation, members)
	req.InstanceID = new("one")
	_, err = rawclient.Do(w, req, kmsg.NewPtrSyncGroupResponse())
	return err
}

func leaveUnknown(ctx context.Context, b *badRun, _ int) error {
	req := kmsg.NewPtrLeaveGroupRequest()
	req.Version, req.Group = 4, "good-0"
	m := kmsg.NewLeaveGroupRequestMember()
	m.MemberID = "unknown"
	req.Members = append(req.Members, m)
	return b.sendOnce(ctx, req)
}

func heartbeatUnknown(ctx context.Context, b *badRun, _ int) error {
	req := kmsg.NewPtrHeartbeatRequest()
	req.Version, req.Group, req.MemberID, req.Generation = rawclient.HeartbeatVersion, "good-0", "unknown", 1
	return b.sendOnce(ctx, req)
}

func syncUnknown(ctx context.Context, b *badRun, _ int) error {
	return b.sendOnce(ctx, rawclient.SyncRequest("good-0", "unknown", 1, nil))
}

func commitStale(ctx context.Context, b *badRun, _ int) error {
	return b.repeatOn(ctx, 200, 10*time.Millisecond, func(w *rawclient.Conn, i int) error {
		_, err := rawclient.Do(w, rawclient.CommitRequest(fmt.Sprintf("good-%d", i%b.Groups), "unknown", 1, topicName, 0, 10, 1, nil), kmsg.NewPtrOffsetCommitResponse())
		return err
	})
}

// commitToGood commits without a member id to a group that has members.
func commitToGood(ctx context.Context, b *badRun, _ int) error {
	return b.repeatOn(ctx, 200, 10*time.Millisecond, func(w *rawclient.Conn, i int) error {
		resp, err := rawclient.Do(w, rawclient.CommitRequest(fmt.Sprintf("good-%d", i%b.Groups), "", -1, topicName, 0, 1, 0, nil), kmsg.NewPtrOffsetCommitResponse())
		if err == nil && resp.Topics[0].Partitions[0].ErrorCode == 0 {
			err = errUnexpected
		}
		return err
	})
}

func hugeMetadata(ctx context.Context, b *badRun, client int) error {
	long := strings.Repeat("m", 32_000)
	return b.repeatOn(ctx, 50, 100*time.Millisecond, func(w *rawclient.Conn, _ int) error {
		_, err := rawclient.Do(w, rawclient.CommitRequest(fmt.Sprintf("talkative-%d", client), "", -1, topicName, 0, 10, 1, &long), kmsg.NewPtrOffsetCommitResponse())
		return err
	})
}

func commitUnknownTopics(ctx context.Context, b *badRun, _ int) error {
	return b.repeatOn(ctx, 50, 100*time.Millisecond, func(w *rawclient.Conn, _ int) error {
		topic := fmt.Sprintf("not-there-%x", b.randomBytes(8))
		_, err := rawclient.Do(w, rawclient.CommitRequest("lost", "", -1, topic, 0, 1, 1, nil), kmsg.NewPtrOffsetCommitResponse())
		return err
	})
}

// commitMany commits offsets for many partitions. Most of these partitions do not exist.
func commitMany(ctx context.Context, b *badRun, _ int) error {
	return b.sendOnce(ctx, rawclient.CommitRequest("greedy", "", -1, topicName, 0, 10_000, 1, nil))
}

// createAndDelete commits to a group and deletes it, as cleaning jobs do.
func createAndDelete(ctx context.Context, b *badRun, client int) error {
	return b.repeatOn(ctx, 100, 20*time.Millisecond, func(w *rawclient.Conn, i int) error {
		group := fmt.Sprintf("passing-%d-%d", client, i%badGroups)
		if _, err := rawclient.Do(w, rawclient.CommitRequest(group, "", -1, topicName, 0, 10, 1, nil), kmsg.NewPtrOffsetCommitResponse()); err != nil {
			return err
		}
		req := kmsg.NewPtrDeleteGroupsRequest()
		req.Version, req.Groups = 2, []string{group}
		_, err := rawclient.Do(w, req, kmsg.NewPtrDeleteGroupsResponse())
		return err
	})
}

func requestUnknownGroups(ctx context.Context, b *badRun, _ int) error {
	return b.repeatOn(ctx, 200, 10*time.Millisecond, func(w *rawclient.Conn, i int) error {
		group := fmt.Sprintf("never-%d", i) // kcoord remembers for a while that the group does not exist
		if i%2 == 0 {
			_, err := rawclient.Do(w, rawclient.FetchRequest(group, topicName, 0, 10), kmsg.NewPtrOffsetFetchResponse())
			return err
		}
		req := kmsg.NewPtrDescribeGroupsRequest()
		req.Version, req.Groups = 5, []string{group}
		_, err := rawclient.Do(w, req, kmsg.NewPtrDescribeGroupsResponse())
		return err
	})
}

// txnNeverEnds starts a transaction and disconnects. It reuses transactional ids.
func txnNeverEnds(ctx context.Context, b *badRun, client int) error {
	w, err := b.dial(ctx)
	if err != nil {
		return err
	}
	defer w.Close()
	id := fmt.Sprintf("endless-%d-%d", client, time.Now().Unix()%5)
	p, err := rawclient.Do(w, initRequest(id, shortSession), kmsg.NewPtrInitProducerIDResponse())
	if err != nil || p.ErrorCode != 0 {
		return err
	}
	add := kmsg.NewPtrAddPartitionsToTxnRequest()
	add.Version, add.TransactionalID, add.ProducerID, add.ProducerEpoch = 3, id, p.ProducerID, p.ProducerEpoch
	t := kmsg.NewAddPartitionsToTxnRequestTopic()
	t.Topic, t.Partitions = topicName, []int32{0, 1, 2}
	add.Topics = append(add.Topics, t)
	_, err = rawclient.Do(w, add, kmsg.NewPtrAddPartitionsToTxnResponse())
	return err
}

func initRequest(id string, timeout time.Duration) *kmsg.InitProducerIDRequest {
	req := kmsg.NewPtrInitProducerIDRequest()
	req.Version, req.TransactionalID, req.TransactionTimeoutMillis = 4, &id, int32(timeout.Milliseconds())
	req.ProducerID, req.ProducerEpoch = -1, -1
	return req
}

// fenceItself acts like a producer in a crash loop.
func fenceItself(ctx context.Context, b *badRun, client int) error {
	return b.sendOnce(ctx, initRequest(fmt.Sprintf("restless-%d", client/2), shortSession))
}

func endUnknown(ctx context.Context, b *badRun, _ int) error {
	req := kmsg.NewPtrEndTxnRequest()
	req.Version, req.TransactionalID, req.ProducerID, req.ProducerEpoch, req.Commit = 3, "unknown", 1, 1, true
	return b.sendOnce(ctx, req)
}
