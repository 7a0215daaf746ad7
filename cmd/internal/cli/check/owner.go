package check

import (
	"fmt"
	"regexp"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/config"
	"github.com/kcoord/kcoord/cmd/internal/datafolder"
	"github.com/kcoord/kcoord/internal/cluster"
)

// owner tells who coordinates the groups, or the transactional ids. A higher value makes a missing sidecar more serious.
type owner int

const (
	onlyBrokers owner = iota // kcoord owns no name, and leaves new ones to the brokers
	unknownOwner
	kcoord // kcoord owns some names or takes new ones, or will do so once it starts
)

// owners returns who coordinates the groups and the transactional ids. The argument status is nil unless kcoord has answered.
func owners(c config.Config, status *adminpb.DescribeStatusResponse, isRunning bool) (groups, txns owner) {
	isNew := status == nil && !isRunning && (c.Data == "" || !datafolder.IsUsed(c.Data))
	if status == nil {
		status = &adminpb.DescribeStatusResponse{}
	}
	of := func(owned *int32, leavesNew bool) owner {
		switch {
		case owned == nil && !isNew:
			return unknownOwner
		case isNew && (leavesNew || c.TakesPort), !isNew && leavesNew && *owned == 0:
			return onlyBrokers
		}
		return kcoord
	}
	newGroups, newTxns := leavesNewNames(c, status)
	return of(status.Groups, newGroups), of(status.TransactionalIds, newTxns)
}

// OnlyBrokersCoordinate reports whether a running kcoord owns no name, and leaves all new ones to the brokers.
func OnlyBrokersCoordinate(c config.Config, status *adminpb.DescribeStatusResponse) bool {
	groups, txns := owners(c, status, true)
	return max(groups, txns) == onlyBrokers
}

// leavesNewNames reports whether all new groups and all new transactional ids are known to stay with the brokers. It uses
// the settings only if status does not tell.
func leavesNewNames(c config.Config, status *adminpb.DescribeStatusResponse) (groups, txns bool) {
	if status != nil && status.NewGroupsAtBroker != nil {
		return status.GetNewGroupsAtBroker(), status.GetNewTxnsAtBroker()
	}
	matchesAll := func(pattern *regexp.Regexp) bool { return pattern != nil && pattern.MatchString(cluster.RandomName()) }
	return matchesAll(c.BrokerGroups), matchesAll(c.BrokerTxns)
}

// addGap reports that clients or brokers can get past kcoord. That is a failure if kcoord coordinates. Otherwise the finding has
// the level early.
func (c *checker) addGap(o owner, early Level, format string, args ...any) {
	level := early
	switch o {
	case kcoord:
		level = Fail
	case unknownOwner:
		format += " That is harmless only until kcoord coordinates, and its admin API does not tell whether it does. Start kcoord's quorum, or set KCOORD_TOKEN."
		level = Fail
		if groups, txns := leavesNewNames(c.config, nil); c.unmoved != nil || groups && txns { // a roll-out must be able to continue
			level = Warn
		}
	}
	c.addObstacle(level, format, args...)
}

// addObstacle adds a finding that keeps the internal topics from moving to the brokers with a sidecar, even if it is no failure.
func (c *checker) addObstacle(l Level, format string, args ...any) {
	c.add(l, format, args...)
	c.obstacles = append(c.obstacles, fmt.Sprintf(format, args...))
}
