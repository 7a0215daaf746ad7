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

// MissingSidecars returns a text, without its last period, for each reason why brokers lack their sidecars. It skips the brokers
// whose sidecar has stopped responding, because the problems of the quorum already name them.
func MissingSidecars(c *adminpb.NodeCondition) (all []string) {
	absent := BrokersIn(sidecars.Absent, c)
	if absent != nil {
		text := "Clients can bypass kcoord at the brokers that have no sidecar: " + cli.FormatRanges(absent)
		lacksReplica := func(broker int32) bool { return !slices.Contains(c.GetBrokersWithoutSidecar(), broker) }
		if !slices.ContainsFunc(absent, lacksReplica) {
			text += ". They need none once kcoord place-topics has moved their replicas of the internal topics"
		}
		all = append(all, text)
	}
	for _, missing := range []struct {
		state sidecars.State
		text  string
	}{
		{sidecars.Unmoved, "Clients can bypass kcoord at the brokers that have not moved to loopback: "},
		{sidecars.Unadvertised, "Clients can bypass kcoord at the brokers that do not advertise their sidecars: "},
		{sidecars.Bypassed, "Brokers verify transactions without kcoord, because these have no sidecar on the listener for replication: "},
	} {
		if brokers := BrokersIn(missing.state, c); brokers != nil {
			all = append(all, missing.text+cli.FormatRanges(brokers))
		}
	}
	return all
}
