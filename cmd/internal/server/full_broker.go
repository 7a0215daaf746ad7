package server

import (
	"errors"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/internal/cluster/brokersettings"
)

// connectionLimitKeys are the settings with which a broker limits its connections. They are among config.SharedKeys.
var connectionLimitKeys = []string{"max.connections", "max.connections.per.ip", "max.connections.per.ip.overrides"}

// mayBeFull reports whether an error of describeBrokers may mean that a broker has reached its limit of connections.
func mayBeFull(err error) bool { return isUnanswered(err) || errors.Is(err, errSlowBroker) }

// nameConnectionLimits adds the brokers' last known connection limits to the node's status when a connection gets no answer. A
// broker at its limit looks like an overloaded one, so the operator must decide whether a limit is the cause.
func nameConnectionLimits(c *adminpb.NodeCondition, brokers brokersettings.Known) {
	var limits []string
	for _, values := range brokers.Values {
		for _, key := range connectionLimitKeys {
			if value := values[key]; value != "" && value != strconv.Itoa(math.MaxInt32) {
				limits = append(limits, key+"="+value)
			}
		}
	}
	if len(limits) == 0 {
		return
	}
	slices.Sort(limits)
	c.PathFaults = append(c.PathFaults, &adminpb.PathFault{
		Text: "If a running broker accepts no new connections, check its limit, which all clients share with kcoord: " + strings.Join(slices.Compact(limits), ", "),
	})
}
