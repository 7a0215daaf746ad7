package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/cluster"
)

const (
	requestTimeout = 10 * time.Second
	maxRequest     = 256 << 10 // bytes of records; the broker refuses a batch above 1 MB

	lastWithNames     = 9 // later versions of OffsetCommit have only topic ids
	firstWithIDs      = 10
	lastWithRetention = 4 // the last version of OffsetCommit with a retention time

	// ownRetention is the retention time that a commit requests if the broker's own setting would expire the offsets too early.
	ownRetention = 365 * 24 * time.Hour
)

// unanswered is the error of a request that got no response. See cluster.MayArrive.
type unanswered struct{ error }

func (u unanswered) Unwrap() error { return u.error }

// unknownTopic is the error for an offset whose topic the broker does not have. The topic may have been deleted, or the broker
// may lag.
type unknownTopic struct{ topic string }

func (u unknownTopic) Unwrap() error { return kerr.UnknownTopicOrPartition }

func (u unknownTopic) Error() string {
	return fmt.Sprintf("the group's coordinator at the brokers does not know the topic %q, or one of its partitions", u.topic)
}

// broker sends the mirror's requests to the broker that coordinates a batch of groups. It does not retry a request.
type broker struct {
	sender    cluster.Sender
	node      int32
	retention time.Duration // the broker's or kcoord's retention time, whichever is shorter
	inFlight  chan struct{} // a semaphore that limits the requests, because each needs its own connection

	mu     sync.Mutex
	strain strain

	visits atomic.Int32 // see maxBatchVisits
}

func (b *broker) isSlow() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.strain.latency > slowBatch
}

// strain measures how loaded a broker is. It holds the highest latency and the highest throttle time among some requests.
type strain struct{ latency, throttle time.Duration }

func (s *strain) add(other strain) {
	s.latency, s.throttle = max(s.latency, other.latency), max(s.throttle, other.throttle)
}

// Request implements kmsg.Requestor. It returns an empty response after an error.
func (b *broker) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	sent := time.Now()
	resp, err := b.send(ctx, req)
	s := strain{latency: time.Since(sent)}
	if r, ok := resp.(kmsg.ThrottleResponse); ok && err == nil {
		millis, _ := r.Throttle()
		s.throttle = time.Duration(millis) * time.Millisecond
	}
	b.mu.Lock()
	b.strain.add(s)
	b.mu.Unlock()
	switch {
	case err == nil:
		return resp, nil
	case errors.Is(err, cluster.ErrUnsupported):
		return req.ResponseKind(), err
	}
	return req.ResponseKind(), unanswered{err}
}

func (b *broker) send(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	select {
	case b.inFlight <- struct{}{}:
	case <-ctx.Done():
		return nil, cluster.NotSent{Cause: ctx.Err()}
	}
	defer func() { <-b.inFlight }()
	return cluster.Broker(b.sender, b.node).Request(ctx, req)
}

// failure adds the name of a request to err. err may be nil.
func failure(req kmsg.Request, err error) error { return failureOf(kmsg.NameForKey(req.Key()), err) }

func failureOf(action string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s at the broker: %w", action, err)
}

// isAnswer reports whether err shows for certain that the broker has accepted or refused a write.
func isAnswer(err error) bool {
	_, isUnknown := errors.AsType[unknownTopic](err)
	return err == nil || isUnknown || isDenied(err) || errors.Is(err, ErrBypassed) || errors.Is(err, kerr.GroupIDNotFound) || errors.Is(err, kerr.InvalidGroupID)
}

func isDenied(err error) bool {
	return errors.Is(err, kerr.GroupAuthorizationFailed) || errors.Is(err, kerr.TopicAuthorizationFailed)
}

// fetch asks the broker for the offsets of each round's group. It stores the offsets or the error in the round.
func (b *broker) fetch(ctx context.Context, rounds []*round) {
	fetched, _ := cluster.FetchOffsets(ctx, b, idsOf(rounds), cluster.IgnorePending) // each entry has its error
	for i, r := range rounds {
		r.atBroker, r.err = fetched[i].Offsets, failureOf("OffsetFetch", fetched[i].Err)
	}
}

func idsOf(rounds []*round) []string {
	ids := make([]string, len(rounds))
	for i, r := range rounds {
		ids[i] = r.id
	}
	return ids
}

// chunks splits offsets into lists that fit into one request each.
func chunks(group string, offsets []cluster.Offset) (all [][]cluster.Offset) {
	const recordOverhead = 80
	first, size := 0, 0
	for i, o := range offsets {
		if size += recordOverhead + len(group) + len(o.Topic) + len(o.Metadata); size > maxRequest || i == len(offsets)-1 {
			all, first, size = append(all, offsets[first:i+1]), i+1, 0
		}
	}
	return all
}

// commit commits offsets without a member, and returns those that the broker has stored. It drops metadata that is too
// large for the broker.
func (r *round) commit(ctx context.Context, offsets []cluster.Offset) (written []cluster.Offset, refusal error) {
	written = make([]cluster.Offset, 0, len(offsets))
	defer func() { slices.SortFunc(written, cluster.ByPartition) }()
	var unknown error
	for todo := chunks(r.id, offsets); len(todo) > 0; todo = todo[1:] {
		req := r.commitRequest(todo[0])
		resp, err := req.RequestWith(ctx, r.broker)
		var shortened []cluster.Offset
		for _, t := range resp.Topics {
			if i := slices.IndexFunc(req.Topics, func(asked kmsg.OffsetCommitRequestTopic) bool { return asked.TopicID == t.TopicID }); t.Topic == "" && i >= 0 {
				t.Topic = req.Topics[i].Topic
			}
			for _, p := range t.Partitions {
				o, _ := find(todo[0], cluster.Offset{Topic: t.Topic, Partition: p.Partition})
				switch code := kerr.ErrorForCode(p.ErrorCode); {
				case code == nil:
					written = append(written, o)
				case errors.Is(code, kerr.UnknownTopicOrPartition), errors.Is(code, kerr.UnknownTopicID):
					unknown = unknownTopic{t.Topic}
				case errors.Is(code, kerr.OffsetMetadataTooLarge) && o.Metadata != "":
					o.Metadata = ""
					shortened = append(shortened, o)
				case errors.Is(code, kerr.TopicAuthorizationFailed):
					refusal = failure(req, fmt.Errorf("topic %q: %w", t.Topic, code))
				default:
					err = code
				}
			}
		}
		switch {
		case errors.Is(err, kerr.UnknownMemberID):
			return written, &bypass{kind: BypassMembers, group: r.id}
		case err != nil:
			return written, failure(req, err)
		case len(shortened) > 0:
			slices.SortFunc(shortened, cluster.ByPartition)
			todo = append(todo, shortened)
		}
	}
	return written, cmp.Or(refusal, unknown)
}

// commitRequest builds an OffsetCommit. It identifies the topics by id if the broker allows that, so that no offset reaches a
// newer topic of the same name.
func (r *round) commitRequest(offsets []cluster.Offset) *kmsg.OffsetCommitRequest {
	req, partitions := kmsg.NewPtrOffsetCommitRequest(), make([]kmsg.OffsetCommitRequestTopicPartition, len(offsets))
	req.Version, req.Group = firstWithIDs, r.id
	first := 0
	for i := range offsets {
		o := &offsets[i]
		partitions[i] = kmsg.OffsetCommitRequestTopicPartition{
			Partition: o.Partition, Offset: o.Offset, Timestamp: -1, LeaderEpoch: o.LeaderEpoch, Metadata: &o.Metadata,
		}
		if i < len(offsets)-1 && offsets[i+1].Topic == o.Topic {
			continue
		}
		id, hasID := r.TopicIDs[o.Topic]
		if !hasID {
			req.Version = lastWithNames
		}
		req.Topics, first = append(req.Topics, kmsg.OffsetCommitRequestTopic{Topic: o.Topic, TopicID: id, Partitions: partitions[first : i+1]}), i+1
	}
	if r.needsOwnRetention() {
		req.Version, req.RetentionTimeMillis = lastWithRetention, ownRetention.Milliseconds()
	}
	return req
}

// deleteOffsets deletes offsets at the broker, and returns those that are gone. The offsets of a deleted topic stay until the
// broker's coordinator learns of the topic's deletion.
func (b *broker) deleteOffsets(ctx context.Context, group string, offsets []cluster.Offset) (gone []cluster.Offset, _ error) {
	isUnknown := map[string]bool{}
	for _, chunk := range chunks(group, offsets) {
		req := &kmsg.OffsetDeleteRequest{Group: group}
		for i, o := range chunk {
			if i == 0 || chunk[i-1].Topic != o.Topic {
				req.Topics = append(req.Topics, kmsg.OffsetDeleteRequestTopic{Topic: o.Topic})
			}
			t := &req.Topics[len(req.Topics)-1]
			t.Partitions = append(t.Partitions, kmsg.OffsetDeleteRequestTopicPartition{Partition: o.Partition})
		}
		resp, err := req.RequestWith(ctx, b)
		err = cmp.Or(err, deletionError(group, resp.ErrorCode))
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				err = cmp.Or(err, deletionError(group, p.ErrorCode))
				isUnknown[t.Topic] = isUnknown[t.Topic] || p.ErrorCode == kerr.UnknownTopicOrPartition.Code
			}
		}
		if err != nil {
			return nil, failure(req, err)
		}
	}
	return slices.DeleteFunc(slices.Clone(offsets), func(o cluster.Offset) bool { return isUnknown[o.Topic] }), nil
}

func (b *broker) deleteGroup(ctx context.Context, group string) error {
	req := &kmsg.DeleteGroupsRequest{Groups: []string{group}}
	resp, err := req.RequestWith(ctx, b)
	for _, g := range resp.Groups {
		err = cmp.Or(err, deletionError(group, g.ErrorCode))
	}
	return failure(req, err)
}

// deletionError returns nil if the offsets are gone. The broker deletes the offsets of a deleted topic itself.
func deletionError(group string, code int16) error {
	switch code {
	case kerr.GroupIDNotFound.Code, kerr.UnknownTopicOrPartition.Code:
		return nil
	case kerr.NonEmptyGroup.Code, kerr.GroupSubscribedToTopic.Code:
		return &bypass{kind: BypassMembers, group: group}
	}
	return kerr.ErrorForCode(code)
}
