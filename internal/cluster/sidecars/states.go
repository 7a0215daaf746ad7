package sidecars

import (
	"maps"
	"slices"
)

// State tells whether a broker has a sidecar, needs none, or lacks one. The admin API and the metrics show these words.
type State string

// The states that need no action from the operator.
const (
	Present   State = "present"
	NotNeeded State = "not-needed" // the broker is a data broker, and other brokers have the sidecars
	Unknown   State = "unknown"
)

// The reasons for which a broker lacks a sidecar.
const (
	Absent       State = "absent"       // no sidecar has reported that it belongs to the broker
	Gone         State = "gone"         // the broker's sidecar no longer responds to the leader
	Unmoved      State = "unmoved"      // the broker has kept the port that its sidecar should take
	Unadvertised State = "unadvertised" // the broker does not advertise its sidecar to clients
	Bypassed     State = "bypassed"     // brokers ask this broker, not its sidecar, to verify transactions
)

// IsMissing reports whether a broker needs a working sidecar and lacks one, so that the operator has to act.
func (s State) IsMissing() bool { return s != Present && s != NotNeeded && s != Unknown }

// States returns the state of each broker that is live, has a replica of an internal topic, or has had a sidecar.
func (f Facts) States() map[int32]State {
	states, coordinators := map[int32]State{}, f.Coordinators()
	nodes := slices.Collect(maps.Keys(f.Sidecars))
	without := Absent // the state of a live broker that has no sidecar, and no replica of an internal topic
	if f.Err != nil || !slices.ContainsFunc(nodes, f.knowsListeners) {
		without = Unknown
	} else if slices.ContainsFunc(nodes, f.verifies) {
		without = NotNeeded
	}
	for _, broker := range distinct(slices.Concat(f.Live, coordinators, nodes)) {
		switch _, hasNode := f.Sidecars[broker]; {
		case f.AwaitsSidecars:
			states[broker] = Unknown
		case hasNode:
			states[broker] = f.stateWithNode(broker)
		case slices.Contains(coordinators, broker), f.Settings[broker][VerificationKey] == "false":
			states[broker] = Absent
		default:
			states[broker] = without
		}
	}
	// If no sidecar has the inter-broker listener, the brokers may still verify because kcoord does not coordinate yet.
	if _, isVerified := f.verifier(); without == NotNeeded && (isVerified || slices.Contains(slices.Collect(maps.Values(states)), NotNeeded)) {
		for _, broker := range coordinators {
			if states[broker] == Present && f.knowsListeners(broker) && !f.verifies(broker) {
				states[broker] = Bypassed
			}
		}
	}
	return states
}

func (f Facts) stateWithNode(broker int32) State {
	switch keepsPort, isLive := f.keepsPort(broker), slices.Contains(f.Live, broker); {
	case isLive && keepsPort:
		return Unmoved
	case isLive && len(f.unadvertised(broker)) > 0: // checked before Gone, because a live broker still serves clients
		return Unadvertised
	case f.Gone[broker]:
		return Gone
	case keepsPort: // the broker is down, and then its sidecar releases the port too, so keepsPort proves nothing
		return Unknown
	case len(f.unadvertised(broker)) > 0:
		return Unadvertised
	}
	return Present
}

func (f Facts) knowsListeners(broker int32) bool {
	return len(ListenersOf(f.Settings[broker]).Advertised) > 0
}

// ReplicasWithoutSidecar returns the brokers that could become a coordinator in kcoord's place. It omits a broker whose sidecar
// has stopped responding, because that broker still sends its clients to the sidecar. If isComplete is false, there may be more
// such brokers. The argument is the result of States.
func (f Facts) ReplicasWithoutSidecar(states map[int32]State) (without []int32, isComplete bool) {
	isComplete = f.Err == nil && !f.AwaitsSidecars
	for _, broker := range f.Coordinators() {
		isComplete = isComplete && f.knowsListeners(broker)
		if state := states[broker]; state.IsMissing() && state != Gone {
			without = append(without, broker)
		}
	}
	return without, isComplete
}
