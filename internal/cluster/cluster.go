package cluster

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/wait"
)

// retryFor limits the retries of a request whose context has no earlier deadline.
const retryFor = 10 * time.Second

// ErrUnanswered means that a LeaveGroup got no response, and may still arrive.
var ErrUnanswered = errors.New("the broker has not answered")

// coordinatorFailures mean that a coordinator has moved or is loading.
var coordinatorFailures = []*kerr.Error{kerr.NotCoordinator, kerr.CoordinatorNotAvailable, kerr.CoordinatorLoadInProgress}

// Client sends requests to the brokers of a cluster, and is safe for concurrent use. Its method Send sends a request to a given
// broker or to any broker, and does not check the response.
type Client struct {
	Sender

	overdue *sync.Map // the node ids of the brokers that have not answered an earlier call yet
	shared  *Client
}

// New returns a client.
func New(s Sender) *Client {
	shared := &Client{Sender: &sharingSender{Sender: s}, overdue: new(sync.Map)}
	shared.shared = shared
	return &Client{Sender: s, overdue: shared.overdue, shared: shared}
}

// Coordinator sends a request to the broker that coordinates a group or transactional id. It retries after a broken connection,
// and while the response says that the coordinator has moved or is loading. So the request must be safe to repeat. The caller
// checks all other error codes.
//
// A LeaveGroup without a response is not repeated, because a late LeaveGroup can do harm. The call then fails with ErrUnanswered.
//
// The call makes the brokers create the coordinator's topic (__consumer_offsets or __transaction_state) if it does not exist yet.
func (c *Client) Coordinator(ctx context.Context, name entity.Name, req kmsg.Request) (kmsg.Response, error) {
	return retry(ctx, func() (kmsg.Response, error) {
		found, err := c.locate(ctx, name.Kind, []string{name.ID}, strict)
		if err == nil {
			err = kerr.ErrorForCode(found[0].ErrorCode)
		}
		if err != nil {
			return nil, fmt.Errorf("finding the broker's coordinator: %w", err)
		}
		return c.send(ctx, found[0].NodeID, req, coordinatorFailures...)
	})
}

// Leader is like Coordinator, for the broker that leads a partition. It sets CurrentLeaderEpoch in a request that reads
// the partition. So only the leader of that epoch answers, and the caller can see which epoch that was.
func (c *Client) Leader(ctx context.Context, topic string, partition int32, req kmsg.Request) (kmsg.Response, error) {
	return retry(ctx, func() (kmsg.Response, error) {
		v, err := c.newestView(ctx, topic, partition, strict)
		if err == nil {
			err = v.err()
		}
		if err != nil {
			return nil, err
		}
		p := v.partition(partition)
		if p.Leader < 0 {
			return nil, fmt.Errorf("partition %d of %s: %w", partition, topic, kerr.LeaderNotAvailable)
		}
		if epoch := CurrentLeaderEpoch(req); epoch != nil {
			*epoch = p.LeaderEpoch
		}
		return c.send(ctx, p.Leader, req, kerr.NotLeaderForPartition, kerr.LeaderNotAvailable, kerr.FencedLeaderEpoch, kerr.UnknownLeaderEpoch)
	})
}

// CurrentLeaderEpoch returns a pointer to the field CurrentLeaderEpoch of a request that reads one partition. It returns nil for
// other APIs.
func CurrentLeaderEpoch(req kmsg.Request) *int32 {
	switch req := req.(type) {
	case *kmsg.FetchRequest:
		return &req.Topics[0].Partitions[0].CurrentLeaderEpoch
	case *kmsg.ListOffsetsRequest:
		return &req.Topics[0].Partitions[0].CurrentLeaderEpoch
	case *kmsg.OffsetForLeaderEpochRequest:
		return &req.Topics[0].Partitions[0].CurrentLeaderEpoch
	}
	return nil
}

// Each sends a request to all live brokers, one after the other. It retries while one of them is loading.
func (c *Client) Each(ctx context.Context, req kmsg.Request) (all []kmsg.Response, err error) {
	topic := entity.Topic(entity.Group)
	if req.Key() == kmsg.ListTransactions.Int16() {
		topic = entity.Topic(entity.Txn)
	}
	_, err = retry(ctx, func() (kmsg.Response, error) {
		all = nil
		v, err := c.newestView(ctx, topic, 0, strict)
		if err != nil {
			return nil, err
		}
		for _, node := range v.live() {
			resp, err := c.send(ctx, node, req, kerr.CoordinatorNotAvailable, kerr.CoordinatorLoadInProgress)
			if err != nil {
				return nil, err
			}
			all = append(all, resp)
		}
		return nil, nil
	})
	return all, err
}

// Topic returns a topic and the ids of the live brokers, as the broker with the highest leader epochs shows them. It does
// not retry, and does not create the topic. The topic's error code is returned as a *kerr.Error, together with the brokers.
func (c *Client) Topic(ctx context.Context, name string) (t kmsg.MetadataResponseTopic, live []int32, err error) {
	v, err := c.newestView(ctx, name, 0, lenient)
	if err != nil {
		return t, nil, err
	}
	return v.topic, v.live(), v.err()
}

// Locate returns the coordinator of each group or transactional id, in the order of ids. It does not retry. An id gets the error
// COORDINATOR_NOT_AVAILABLE if the brokers' answers differ and the leader epochs do not show which answer is newer. That happens,
// for example, if kcoord's account may not describe the internal topic.
func (c *Client) Locate(ctx context.Context, kind entity.Kind, ids []string) ([]kmsg.FindCoordinatorResponseCoordinator, error) {
	return c.locate(ctx, kind, ids, lenient)
}

// Confirm checks that a broker is not a stale coordinator. It fails if another broker may have taken over any of the broker's
// groups, or any of its transactional ids, depending on kind. After a success, the broker's answers include every change that was
// acknowledged before the call. Confirm does not retry, and needs no ACL.
func (c *Client) Confirm(ctx context.Context, kind entity.Kind, node int32) error {
	first, err := c.viewAt(ctx, AnyBroker)
	if err != nil {
		return err
	}
	others := slices.DeleteFunc(first.pollOrder(nil), func(id int32) bool { return id == node })
	if len(others) == 0 {
		return nil
	}
	views, err := poll(ctx, c, append([]int32{node}, others...), lenient, func(ctx context.Context, id int32) (view, error) {
		return c.viewAt(ctx, id, entity.Topic(kind))
	})
	if err != nil {
		return err
	}
	own := slices.IndexFunc(views, func(v view) bool { return v.source == node })
	if own < 0 || slices.ContainsFunc(views, func(v view) bool { return v.deposes(views[own]) }) {
		return fmt.Errorf("broker %d may be cut off from its cluster: %w", node, kerr.CoordinatorNotAvailable)
	}
	return nil
}

// coordinators is one broker's answer to FindCoordinator for several groups or transactional ids.
type coordinators = []kmsg.FindCoordinatorResponseCoordinator

func (c *Client) locate(ctx context.Context, kind entity.Kind, ids []string, r rigor) (coordinators, error) {
	ids = slices.Clone(ids) // a slow request may still read the ids after locate has returned
	find := func(ctx context.Context, node int32) (coordinators, error) { return c.find(ctx, node, kind, ids) }
	first, err := c.viewAt(ctx, AnyBroker)
	switch {
	case errors.Is(err, ErrUnsupported):
		return find(ctx, AnyBroker)
	case err != nil:
		return nil, err
	case len(first.brokers) == 1:
		// Metadata lists only one broker. But FindCoordinator may reach a different broker than Metadata did, and get a stale
		// answer there. So accept its answer only if it names no coordinator other than the listed broker.
		isOther := func(f kmsg.FindCoordinatorResponseCoordinator) bool {
			return f.ErrorCode == 0 && f.NodeID != first.brokers[0].NodeID
		}
		if found, err := find(ctx, AnyBroker); !slices.ContainsFunc(found, isOther) {
			return found, err
		}
	}
	brokers := first.pollOrder(nil)
	answers, err := poll(ctx, c, brokers, r, find)
	if err != nil {
		return nil, err
	}
	if found, isUnanimous := merge(answers); isUnanimous {
		return found, nil
	}

	type dated struct {
		progress int64
		found    coordinators
	}
	all, err := poll(ctx, c, brokers, r, func(ctx context.Context, node int32) (dated, error) {
		v, err := c.viewAt(ctx, node, entity.Topic(kind)) // read the metadata first, so that the answer of find is at least as new
		if err != nil {
			return dated{}, err
		}
		found, err := find(ctx, node)
		return dated{v.progress(), found}, err
	})
	if err != nil {
		return nil, err
	}
	var newest []coordinators
	for _, one := range all {
		if !slices.ContainsFunc(all, func(other dated) bool { return other.progress > one.progress }) {
			newest = append(newest, one.found)
		}
	}
	found, _ := merge(newest)
	return found, nil
}

// merge returns the coordinator of each group or transactional id on which all answers agree, and an error code for the others.
func merge(answers []coordinators) (found coordinators, isUnanimous bool) {
	found, isUnanimous = slices.Clone(answers[0]), true
	for _, other := range answers[1:] {
		for i, f := range other {
			if f.ErrorCode != found[i].ErrorCode || f.ErrorCode == 0 && f.NodeID != found[i].NodeID {
				found[i], isUnanimous = unavailable(f.Key), false
			}
		}
	}
	return found, isUnanimous
}

func unavailable(id string) kmsg.FindCoordinatorResponseCoordinator {
	return kmsg.FindCoordinatorResponseCoordinator{Key: id, NodeID: -1, ErrorCode: kerr.CoordinatorNotAvailable.Code}
}

// find asks one broker for the coordinators of some groups or transactional ids.
func (c *Client) find(ctx context.Context, node int32, kind entity.Kind, ids []string) (coordinators, error) {
	found := map[string]kmsg.FindCoordinatorResponseCoordinator{}
	all := make(coordinators, len(ids))
	for i, id := range ids {
		if _, ok := found[id]; !ok {
			req := kmsg.NewPtrFindCoordinatorRequest()
			req.CoordinatorType, req.CoordinatorKey, req.CoordinatorKeys = int8(kind), id, ids[i:]
			resp, err := req.RequestWith(ctx, Broker(c, node))
			if err != nil {
				return nil, err
			}
			found[id] = unavailable(id)
			if req.Version < firstBatchedFind {
				found[id] = kmsg.FindCoordinatorResponseCoordinator{Key: id, NodeID: resp.NodeID, ErrorCode: resp.ErrorCode}
			}
			for _, one := range resp.Coordinators {
				found[one.Key] = one
			}
		}
		all[i] = found[id]
	}
	return all, nil
}

// send sends a request once. It fails if the response contains one of the given errors.
func (c *Client) send(ctx context.Context, node int32, req kmsg.Request, failures ...*kerr.Error) (kmsg.Response, error) {
	resp, err := c.Send(ctx, node, req)
	if MayArrive(err) && req.Key() == kmsg.LeaveGroup.Int16() {
		return nil, fmt.Errorf("%w: %w", ErrUnanswered, err)
	} else if err != nil {
		return nil, err
	}
	if failure := findError(reflect.ValueOf(resp).Elem(), failures); failure != nil {
		return nil, fmt.Errorf("%s at broker %d: %w", kmsg.NameForKey(req.Key()), node, failure)
	}
	return resp, nil
}

// findError searches a response for one of the given errors. It checks every field named ErrorCode, because the place of these
// fields differs from API to API.
func findError(v reflect.Value, among []*kerr.Error) *kerr.Error {
	for i := range v.NumField() {
		switch f := v.Field(i); {
		case f.Kind() == reflect.Int16:
			for _, e := range among {
				if f.Int() == int64(e.Code) && v.Type().Field(i).Name == "ErrorCode" {
					return e
				}
			}
		case f.Kind() == reflect.Slice && f.Type().Elem().Kind() == reflect.Struct:
			for j := range f.Len() {
				if e := findError(f.Index(j), among); e != nil {
					return e
				}
			}
		}
	}
	return nil
}

// retry calls try until it succeeds, fails for good, or the time is up. It returns the last result.
func retry(ctx context.Context, try func() (kmsg.Response, error)) (kmsg.Response, error) {
	ctx, cancel := context.WithTimeout(ctx, retryFor)
	defer cancel()
	backoff := wait.Backoff{Pause: 10 * time.Millisecond, Max: 500 * time.Millisecond}
	for {
		resp, err := try()
		if e, is := errors.AsType[*kerr.Error](err); err == nil || is && !e.Retriable || errors.Is(err, ErrUnsupported) || errors.Is(err, ErrUnanswered) {
			return resp, err
		}
		if backoff.Sleep(ctx) != nil {
			return nil, err
		}
	}
}
