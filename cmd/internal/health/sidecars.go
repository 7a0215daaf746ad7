package health

import (
	"slices"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/internal/cluster/sidecars"
)

// BrokersIn returns the sorted ids of the brokers that are in the given state.
func BrokersIn(state sidecars.State, c *adminpb.NodeCondition) (brokers []int32) {
	for broker, s := range c.GetSidecars() {
		if s == string(state) {
			brokers = append(brokers, broker)
		}
	}
	slices.Sort(brokers)
	return brokers
}

// MissingSidecars returns one sentence, without a period, for each reason why brokers lack their sidecars. It skips the brokers
// whose sidecar has stopped responding, because the problems of the quorum already name them.
func MissingSidecars(c *adminpb.NodeCondition) (all []string) {
	for _, missing := range []struct {
		state sidecars.State
		text  string
	}{
		{sidecars.Absent, "Clients can bypass kcoord at the brokers that have no sidecar: "},
		{sidecars.Unmoved, "Clients can bypass kcoord at the brokers that have not moved to loopback: "},
		{sidecars.Unadvertised, "Clients can bypass kcoord at the brokers that do not advertise their sidecars: "},
		{sidecars.Bypassed, "The data brokers bypass the sidecars of these brokers when they verify transactions: "},
	} {
		if brokers := BrokersIn(missing.state, c); brokers != nil {
			all = append(all, missing.text+cli.FormatRanges(brokers))
		}
	}
	return all
}
