package moves

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/model/entity"
)

// These are the broker's settings that can make it refuse a member.
const (
	minSession      = "group.min.session.timeout.ms"
	maxSession      = "group.max.session.timeout.ms"
	maxClassicSize  = "group.max.size"
	maxConsumerSize = "group.consumer.max.size"
	assignors       = "group.consumer.assignors"
	migration       = "group.consumer.migration.policy"
)

// checkLimits fails if the broker would refuse some members once it owns the group again. Most clients stop after such a refusal.
// If the broker does not show its settings, checkLimits returns a remark for the plan instead.
func (m *Groups) checkLimits(ctx context.Context, id string, d group.Drained) (note string, _ error) {
	if d.Needs == nil {
		return "", nil
	}
	const unknown = "; kcoord cannot tell whether the broker's limits allow these members, because "
	var limits brokerLimits
	err := retryMirror(ctx, id, func(ctx context.Context, id string) (err error) {
		limits, err = m.readLimits(ctx, id)
		_, isCode := errors.AsType[*kerr.Error](err)
		switch {
		case errors.Is(err, kerr.ClusterAuthorizationFailed):
			note = unknown + "its account lacks DescribeConfigs on the cluster"
		case errors.Is(err, cluster.ErrUnsupported), isCode && !kerr.IsRetriable(err):
			note = unknown + "the broker does not show its settings"
		default:
			return err
		}
		return nil
	})
	return note, cmp.Or(err, limits.check(d))
}

// readLimits reads the limits for members from the broker that coordinates a group.
func (m *Groups) readLimits(ctx context.Context, id string) (brokerLimits, error) {
	found, err := m.brokers().Locate(ctx, entity.Group, []string{id})
	if err == nil {
		err = kerr.ErrorForCode(found[0].ErrorCode)
	}
	if err != nil {
		return nil, fmt.Errorf("finding the broker's coordinator: %w", err)
	}
	return cluster.Settings(ctx, m.Owners.Cluster, found[0].NodeID, minSession, maxSession, maxClassicSize, maxConsumerSize, assignors, migration)
}

// brokerLimits has the values of the settings with which a broker refuses members. If the broker lacks a setting, that limit is
// not checked.
type brokerLimits map[string]string

func (l brokerLimits) check(d group.Drained) error {
	for _, session := range d.Needs.ClassicSessions {
		if limit, has := l.number(minSession); has && session.Milliseconds() < limit {
			return fmt.Errorf("a member has a session timeout of %s: lower the broker's %s", session, minSession)
		}
		if limit, has := l.number(maxSession); has && session.Milliseconds() > limit {
			return fmt.Errorf("a member has a session timeout of %s: raise the broker's %s", session, maxSession)
		}
	}
	classics, size := len(d.Needs.ClassicSessions), maxConsumerSize
	if classics == len(d.Members) {
		size = maxClassicSize
	}
	if limit, has := l.number(size); has && int64(len(d.Members)) > limit {
		return fmt.Errorf("it has %d members: raise the broker's %s", len(d.Members), size)
	}
	// If a classic member is the first to join at the broker, the group there is classic. The broker's migration policy must then
	// allow the group to become a consumer group when the other members join.
	policy := strings.ToLower(l[migration])
	if classics > 0 && classics < len(d.Members) && (policy == "disabled" || policy == "downgrade") {
		return fmt.Errorf("it has members of both protocols: set the broker's %s to bidirectional", migration)
	}
	for _, name := range d.Needs.Assignors {
		if l.lacksAssignor(name) {
			return fmt.Errorf("a member uses the assignor %q: add it to the broker's %s", name, assignors)
		}
	}
	return nil
}

func (l brokerLimits) number(setting string) (_ int64, has bool) {
	n, err := strconv.ParseInt(l[setting], 10, 64)
	return n, err == nil
}

// lacksAssignor reports whether the broker's list of assignors omits the named one. The list may give an assignor by its name,
// such as range, or by its class, such as RangeAssignor.
func (l brokerLimits) lacksAssignor(name string) bool {
	list, has := l[assignors]
	return has && !slices.ContainsFunc(strings.Split(strings.ToLower(list), ","), func(entry string) bool {
		entry = strings.TrimSpace(entry)
		return entry == name || strings.HasSuffix(entry, "."+name+"assignor")
	})
}
