package mirror

import (
	"cmp"
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/cluster"
)

// form is the type of a group at the broker. It decides when the offsets expire there, and which error the members get there if
// kcoord is lost. The mirror changes the form by joining and leaving the group with a temporary member.
type form uint8

const (
	undescribed form = iota
	missing
	// simple is a classic group that never had members. Each offset expires one retention time after its commit.
	simple
	// classic is a classic group that had members. Its offsets all expire one retention time after the last member has left. That
	// includes offsets that were committed later.
	classic
	// consumer is a group of KIP-848. Its offsets expire like those of a simple group. If an unknown member sends a heartbeat to
	// such a group, the broker tells it to join again. For any other type of group, the broker answers GROUP_ID_NOT_FOUND, which
	// is fatal for the client.
	consumer
)

// description is the state of the broker's group, apart from its offsets.
type description struct {
	form            form
	epochAtBroker   int32 // the group epoch, if it is a consumer group
	describeErr     error // why the broker could not describe the group
	hasMembers      bool  // the group has members other than the mirror's temporary one
	hasMirrorMember bool  // the mirror's temporary member is still in the group, because an earlier attempt was interrupted
	lacksConsumers  bool  // the broker does not serve KIP-848
}

// describe asks the broker to describe the groups that are being mirrored, and stores each description in the group's round. An
// ordinary copy of offsets can go on without a description, because the broker itself refuses the mirror's commits if the group
// has members.
func (b *broker) describe(ctx context.Context, rounds []*round) {
	isConsumer := make(map[string]bool, len(rounds))
	for _, r := range rounds {
		isConsumer[r.id] = r.IsConsumer
	}
	mayNeedVisit := func(id string, p cluster.Presence) bool { return isConsumer[id] || formOf(p) == classic }
	query := cluster.Query{Depth: cluster.ConsumerMembers, ProbesConsumers: mayNeedVisit}
	found, _ := cluster.Presences(ctx, b, idsOf(rounds), query) // each entry has its error
	for i, p := range found {
		rounds[i].description = description{
			form: formOf(p), epochAtBroker: p.Epoch, describeErr: failureOf("describing the group", p.Err),
			hasMembers: p.HasClients(), hasMirrorMember: p.HasMirrorMember(), lacksConsumers: p.LacksConsumers,
		}
	}
}

// formOf returns the form of the broker's group. It treats a streams group or a share group as missing. If such a group has
// members, the broker refuses the mirror's commits anyway. An empty streams group accepts the commits, and needs them when kcoord
// gives the group back.
func formOf(p cluster.Presence) form {
	switch {
	case p.Err != nil:
		return undescribed
	case p.Type == cluster.ConsumerGroup:
		return consumer
	case p.Type != cluster.ClassicGroup:
		return missing
	case p.ProtocolType == "":
		return simple
	}
	return classic
}

// visits returns the steps that change the type of the group at the broker. In each step, a temporary member joins and leaves.
// The offsets are kept. The target type is a consumer group if kcoord's group is one, and otherwise a simple group (a classic
// group that never had members). A classic group that had members must become a consumer group before it can become simple.
func (r *round) visits() (steps []func(context.Context) error) {
	if r.form == undescribed || r.lacksConsumers {
		return nil
	}
	isClassic := r.Exists && !r.IsConsumer
	expiresEarly := isClassic && r.form == classic && len(r.Offsets) > 0
	if r.hasMirrorMember || r.IsConsumer && r.form != consumer || expiresEarly {
		steps = append(steps, r.visitAsConsumer)
	}
	if isClassic && r.form == consumer || expiresEarly {
		steps = append(steps, r.visitAsClassic)
	}
	return steps
}

// needsOwnRetention reports whether the group at the broker must stay a classic group, because the broker does not serve KIP-848.
// Each commit of the mirror must then request its own retention time.
func (r *round) needsOwnRetention() bool { return r.form == classic && r.lacksConsumers }

func (r *round) visitAsConsumer(ctx context.Context) error {
	for _, epoch := range []int32{cluster.JoinEpoch, cluster.LeaveEpoch} {
		req := cluster.MirrorHeartbeat(r.id, epoch)
		resp, err := req.RequestWith(ctx, r.broker)
		if err == nil && resp.ErrorCode != kerr.UnknownMemberID.Code {
			err = kerr.ErrorForCode(resp.ErrorCode)
		}
		if err != nil {
			return failure(req, err)
		}
		r.hasWritten = true
	}
	return nil
}

// visitAsClassic sends a classic JoinGroup that only asks for a member id. That turns an empty consumer group into a simple group
// (a classic group that never had members), and starts no rebalance.
func (r *round) visitAsClassic(ctx context.Context) error {
	req := kmsg.NewPtrJoinGroupRequest()
	req.Group, req.RebalanceTimeoutMillis, req.ProtocolType, req.Protocols = r.id, 1000, "consumer", []kmsg.JoinGroupRequestProtocol{{Name: "range"}}
	var code int16
	for _, session := range []time.Duration{10 * time.Second, 45 * time.Second, 6 * time.Second, 30 * time.Second, time.Minute, 5 * time.Minute} { // try session timeouts until the broker accepts one
		req.SessionTimeoutMillis = int32(session.Milliseconds())
		resp, err := req.RequestWith(ctx, r.broker)
		if err != nil {
			return failure(req, err)
		}
		if code = resp.ErrorCode; code == kerr.MemberIDRequired.Code || code == 0 {
			r.hasWritten = true
			leave := &kmsg.LeaveGroupRequest{Group: r.id, Members: []kmsg.LeaveGroupRequestMember{{MemberID: resp.MemberID}}}
			_, _ = leave.RequestWith(ctx, r.broker) // if this fails, the member id expires with its session
			return nil
		}
		if code == kerr.NotCoordinator.Code {
			// The error can be ignored, whoever sent it. If the broker sent it, the broker will also refuse the commit that
			// follows. Otherwise it comes from a kcoord sidecar of release e65fcdbe, which answers this request itself. The group
			// can then stay a consumer group, because its first classic member converts it.
			return nil
		}
		if code != kerr.InvalidSessionTimeout.Code {
			break
		}
	}
	return failure(req, kerr.ErrorForCode(code))
}

// retentionAt returns the shorter one of a broker's retention time and kcoord's.
func (m *Mirror) retentionAt(ctx context.Context, b *broker) time.Duration {
	const maxAge = 10 * time.Minute
	known := m.settings.OfBroker(ctx, cluster.Through(b), b.node, maxAge, cluster.OffsetsRetentionKey)
	own := m.store.Retention()
	return min(cmp.Or(known.OffsetsRetention(), own), own)
}
