package brokergroups

import (
	"context"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/access"
	"github.com/kcoord/kcoord/api/kafka/internal/call"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/ownership"
	"github.com/kcoord/kcoord/internal/wait"
)

const (
	// maxWait limits the wait for kcoord to give a group back to the broker, and for the broker's coordinator to start. Clients
	// give up after 30 s.
	maxWait    = 10 * time.Second
	retryPause = 100 * time.Millisecond
)

// request is a request about one group.
type request struct {
	k       *call.Call
	req     kmsg.Request
	trial   kmsg.Request // like req, but from an unknown member, so that it cannot join; may be nil
	kind    kind
	group   string
	creates bool // the request creates a missing group
	status  func(kmsg.Response) status
}

func (r request) handle() {
	switch {
	case r.pass(false):
	case !r.creates || r.group == "":
		r.askAboutOwnName()
	case !r.k.May(access.GroupRead, r.group):
		r.failWith(access.GroupRead.Denial())
	case r.failsTrial():
	case r.pass(true):
	default:
		r.replaceOwnGroup()
	}
}

// failsTrial sends the broker a trial request from a member that does not exist, to learn whether the real join would be refused.
// Before the broker refuses the unknown member, it checks the client's rights, the topics, and whether the type of group is
// enabled. If one of these checks fails, failsTrial completes the call and returns true.
func (r request) failsTrial() bool {
	if r.trial == nil {
		return false
	}
	resp, err := r.k.ForwardAsIs(r.trial)
	if err != nil {
		r.failWith(err)
		return true
	}
	switch *r.status(resp).code {
	case kerr.GroupAuthorizationFailed.Code, kerr.TopicAuthorizationFailed.Code, kerr.UnsupportedVersion.Code, kerr.StreamsInvalidTopology.Code:
		r.k.CompleteWith(resp)
		return true
	}
	return false
}

// pass forwards the request if the broker owns the group, and fails it if the owner is unknown. In both cases it completes the
// call and returns true. It returns false if kcoord owns the group. If claims is set, the broker becomes the owner of a new
// group.
func (r request) pass(claims bool) bool { return r.passOrUndo(claims, func() {}) }

// passOrUndo is like pass. If the broker refuses the request, it calls undo before the client gets the refusal.
func (r request) passOrUndo(claims bool, undo func()) bool {
	q := call.OfGroup(r.group, "")
	q.Claim, q.Guard = claims, r.kind == streams
	p, isPassed := r.k.Pass(q, r.forwardWhenReady)
	if call.VerdictOf(p.Resp) == call.Refused {
		undo()
	}
	if p.Err != nil {
		r.failWith(p.Err)
	} else if isPassed {
		r.k.Complete(p.Resp, nil)
	}
	return isPassed
}

func (r request) forward() (kmsg.Response, error) { return r.k.ForwardAsIs(r.req) }

// forwardWhenReady forwards the request, and retries while the broker's coordinator starts. That coordinator may not run yet: the
// broker creates __consumer_offsets only when it gets a FindCoordinator request, and kcoord answers FindCoordinator for new
// groups itself.
func (r request) forwardWhenReady() (kmsg.Response, error) {
	ctx, cancel := context.WithTimeout(r.k.Conn.Context(), maxWait)
	defer cancel()
	for {
		resp, err := r.forward()
		if err != nil || !r.status(resp).lacksCoordinator() || !r.mayBecomeCoordinator() {
			return resp, err
		}
		if wait.Sleep(ctx, retryPause) != nil {
			return resp, nil
		}
	}
}

// mayBecomeCoordinator reports whether the broker behind the client's connection coordinates the group, or the group has no
// coordinator yet.
func (r request) mayBecomeCoordinator() bool {
	resp, err := r.k.ForwardAsIs(&kmsg.FindCoordinatorRequest{Version: 3, CoordinatorKey: r.group})
	if err != nil {
		return false
	}
	found := resp.(*kmsg.FindCoordinatorResponse)
	return found.ErrorCode == kerr.CoordinatorNotAvailable.Code || found.ErrorCode == 0 && r.k.Conn.ReachesBroker(found.NodeID)
}

// askAboutOwnName forwards a request about a group id that is new or belongs to kcoord. The request must be one that cannot
// create a group. If the broker answers that it is not the id's coordinator, or is not ready, the client gets "group not found".
// On a follower, the client gets NOT_COORDINATOR in that case.
func (r request) askAboutOwnName() {
	resp, err := r.forward()
	switch {
	case err != nil:
		r.failWith(err)
	case !r.status(resp).lacksCoordinator():
		r.k.CompleteWith(resp)
	case r.k.Conn.IsFollower(): // a follower without a leader assumes that kcoord owns all groups, so "not found" may be wrong
		r.failWith(coordinator.ErrNotCoordinator)
	default:
		r.fail(r.kind.notFound(r.group))
	}
}

// replaceOwnGroup handles a request that would create a group at the broker with a group id that kcoord owns.
func (r request) replaceOwnGroup() {
	node := r.k.Conn.Giver()
	if node == nil {
		r.failWith(coordinator.ErrNotCoordinator)
		return
	}
	if err := node.CheckOwners(); err != nil {
		r.fail(failure{kerr.UnsupportedVersion.Code, new("kcoord cannot leave " + string(r.kind) + " groups to the broker: " + err.Error())})
		return
	}
	ctx, cancel := context.WithTimeout(r.k.Conn.Context(), maxWait)
	defer cancel()
	isReplaced, err := r.mayReplace(ctx)
	if isReplaced {
		isReplaced, err = node.GiveBackEmpty(ctx, r.group, string(r.kind))
	}
	switch {
	case err != nil:
		r.fail(failure{kerr.CoordinatorNotAvailable.Code, new("kcoord cannot give the group to the broker yet: " + err.Error())})
	case !isReplaced:
		r.fail(r.kind.notFound(r.group))
	case !r.passOrUndo(true, func() { r.takeBack(node) }):
		r.failWith(coordinator.ErrNotCoordinator)
	}
}

// takeBack makes kcoord the owner of a group again. It is called when kcoord has given the group to the broker so that a member
// can join, but the broker has refused the join. The trial request cannot foresee every such refusal. The group stays at the
// broker if another member has made it a streams group in the meantime.
func (r request) takeBack(node call.Giver) {
	ctx, cancel := context.WithTimeout(r.k.Conn.Context(), maxWait)
	defer cancel()
	report := func(m coordinator.MoveReport) {
		if m.Status == coordinator.MoveRefused {
			r.k.Server.Log.Info().Str("group", m.Name).Str("reason", m.Detail).Msg("a group that was given back for a refused member stays with the broker")
		}
	}
	take := coordinator.MoveOptions{Kind: entity.Group, To: ownership.Kcoord}
	if err := node.Move(ctx, []string{strings.Clone(r.group)}, take, report); err != nil {
		r.k.Server.Log.Warn().Err(err).Str("group", r.group).Msg("the broker has refused a member of a group that was given back for it: run kcoord groups take")
	}
	r.k.Recheck(call.OfGroup(r.group, "").Name) // the join has made the broker the id's owner; if the group was deleted, Move does not undo that, but Recheck does
}

// mayReplace reports whether the request may create its group, although kcoord owns the group id. As in Kafka, a streams group
// may replace an empty classic group, and any group may replace a deleted one. kcoord still owns the id of a deleted group until
// the copy of its offsets at the broker is deleted too.
func (r request) mayReplace(ctx context.Context) (bool, error) {
	classic, err := ask[*kmsg.DescribeGroupsResponseGroup](ctx, r.k, group.Describe{Group: r.group})
	if err != nil {
		return false, err
	}
	if classic.State != "Dead" {
		return r.kind == streams && classic.State == "Empty", nil
	}
	consumer, err := ask[*kmsg.ConsumerGroupDescribeResponseGroup](ctx, r.k, group.ConsumerDescribe{Group: r.group})
	return err == nil && consumer.ErrorCode == kerr.GroupIDNotFound.Code, err
}

// ask waits for the coordinator's reply.
func ask[T any](ctx context.Context, k *call.Call, req group.Request) (resp T, err error) {
	untyped, err := wait.Reply(ctx, func(reply func(group.Response, error)) { k.Conn.Groups().Group(req, reply) })
	resp, _ = untyped.(T)
	return resp, err
}

func (r request) failWith(err error) { r.fail(failure{code: call.Code(err)}) }

func (r request) fail(f failure) {
	resp := r.req.ResponseKind()
	r.status(resp).set(f)
	r.k.CountError(f.code)
	r.k.CompleteWith(resp)
}
