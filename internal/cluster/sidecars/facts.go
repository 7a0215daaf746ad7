package sidecars

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// Facts are what a running sidecar knows about its cluster.
type Facts struct {
	Placement
	// Sidecars maps a broker's id to the addresses of all listeners of its sidecar.
	Sidecars map[int32][]string
	// Shared lists the sidecars that listen on their broker's original ports, by the id of that broker.
	Shared map[int32]SharedPorts
	// Gone has the brokers whose sidecar no longer responds to the leader.
	Gone map[int32]bool
	// Old has the brokers whose sidecar is of release 0.8.0. It relays a verification only if some broker has no sidecar.
	Old map[int32]bool
	// AwaitsSidecars means that some sidecars have not yet reported which broker they belong to. It becomes false at the latest
	// when startDelay has passed since this node first reached its own broker.
	AwaitsSidecars bool
	// Settings maps the id of each broker that has answered to its values of the settings in Keys.
	Settings map[int32]map[string]string
	// HidesSettings is true if kcoord's account may not read the brokers' settings.
	HidesSettings bool
	// Unanswered holds an error for each live broker that failed to report its settings. kcoord requests these settings before it
	// takes over a group or transactional id.
	Unanswered map[int32]error
}

// HasSidecar reports whether a broker sends its clients to a sidecar. If the broker's settings are unknown, HasSidecar assumes
// that the broker advertises an existing sidecar.
func (f Facts) HasSidecar(broker int32) bool {
	_, exists := f.Sidecars[broker]
	return exists && len(f.unadvertised(broker)) == 0 && !f.keepsPort(broker)
}

// unadvertised returns the addresses of a broker's sidecar that the broker does not advertise. The result is empty if
// the broker's settings are unknown.
func (f Facts) unadvertised(broker int32) []string {
	advertised := slices.Collect(maps.Values(ListenersOf(f.Settings[broker]).Advertised))
	return slices.DeleteFunc(slices.Clone(f.Sidecars[broker]), func(address string) bool {
		return len(advertised) == 0 || slices.ContainsFunc(advertised, func(a string) bool { return leadsTo(a, address) })
	})
}

// leadsTo reports whether a broker's advertised address is that of a sidecar. An address without a host, such as ":9192", stands
// for the broker's host name, so only its port is compared.
func leadsTo(advertised, sidecar string) bool {
	return advertised == sidecar || strings.HasPrefix(advertised, ":") && strings.HasSuffix(sidecar, advertised)
}

// OthersOnListener finds the listener on which a broker advertises a sidecar. It returns the other brokers' addresses on
// that listener, by id.
func OthersOnListener(settings map[int32]map[string]string, sidecar string) map[int32]string {
	var listener string
	for _, values := range settings {
		for name, address := range ListenersOf(values).Advertised {
			if address == sidecar {
				listener = name
			}
		}
	}
	others := map[int32]string{}
	for broker, values := range settings {
		if address, ok := ListenersOf(values).Advertised[listener]; ok && address != sidecar {
			others[broker] = address
		}
	}
	return others
}

// verifies reports whether a broker advertises its sidecar on the inter-broker listener, so that the other brokers reach the
// sidecar when they verify transactions.
func (f Facts) verifies(broker int32) bool {
	l := ListenersOf(f.Settings[broker])
	return slices.ContainsFunc(f.Sidecars[broker], func(address string) bool { return leadsTo(l.Advertised[l.InterBroker], address) })
}

// CheckGroups fails if the brokers could direct a group's clients to a coordinator other than kcoord. A cluster with a single
// broker passes even if that broker does not advertise its sidecar, because its clients may be configured with the sidecar's
// address.
func (f Facts) CheckGroups() error {
	if err := f.checkSharedPorts(); err != nil {
		return err
	}
	brokers := distinct(slices.Concat(f.Live, f.Replicas[OffsetsTopic]))
	switch {
	case len(brokers) == 1, len(slices.DeleteFunc(brokers, f.reachesSidecar)) == 0:
		return nil
	case f.IsStale:
		return fmt.Errorf("the replicas of %s are unknown: %w", OffsetsTopic, f.Err)
	}
	return f.checkReplicas(OffsetsTopic)
}

// reachesSidecar is a stricter form of HasSidecar: it also requires that the broker's settings are known, unless kcoord's account
// is not allowed to read them.
//
// For a broker that is down, reachesSidecar uses the last known settings, although the broker may restart with other ones. This
// adds no new risk: any broker may restart with other settings after kcoord has taken over a group or transactional id.
func (f Facts) reachesSidecar(broker int32) bool {
	return f.HasSidecar(broker) && f.Unanswered[broker] == nil && (f.HidesSettings || f.Settings[broker] != nil)
}

// checkReplicas fails unless kcoord knows that each broker with a replica of the given internal topic has a sidecar.
func (f Facts) checkReplicas(topic string) error {
	if len(f.Replicas[topic]) == 0 {
		return fmt.Errorf("the replicas of %s are unknown: run kcoord check", topic)
	}
	for _, broker := range f.Replicas[topic] {
		switch _, exists := f.Sidecars[broker]; {
		case f.reachesSidecar(broker):
		case exists && !slices.Contains(f.Live, broker):
			return fmt.Errorf("broker %d has a replica of %s and is down, so kcoord cannot tell whether it advertises its sidecar: start it", broker, topic)
		case f.Unanswered[broker] != nil:
			return fmt.Errorf("broker %d has a replica of %s, but does not report its settings (%w): repeat the command when it answers", broker, topic, f.Unanswered[broker])
		case exists:
			return fmt.Errorf("broker %d has a replica of %s, but does not advertise its sidecar at %s: correct the broker's %s",
				broker, topic, strings.Join(f.unadvertised(broker), " and "), advertisedKey)
		case slices.Contains(f.Live, broker):
			return fmt.Errorf("broker %d has a replica of %s, but no sidecar: run kcoord check", broker, topic)
		default:
			return fmt.Errorf("broker %d has a replica of %s and is down, so kcoord cannot tell whether it has a sidecar: start it", broker, topic)
		}
	}
	return nil
}

// CheckVerification returns an error unless the requests with which brokers verify transactions reach kcoord.
func (f Facts) CheckVerification() error {
	switch {
	case f.IsStale:
		return fmt.Errorf("the replicas of %s are unknown: %w", TransactionsTopic, f.Err)
	case f.needsTransactionsTopic():
		return fmt.Errorf("the brokers have not created %s yet: repeat the command; if this lasts, check transaction.state.log.replication.factor, "+
			"and grant kcoord's account Describe on all transactional ids", TransactionsTopic)
	case f.lacksTransactionsTopic():
		return f.checkInterBroker(f.Live)
	}
	return cmp.Or(f.checkReplicas(TransactionsTopic), f.checkInterBroker(f.Replicas[TransactionsTopic]))
}

// lacksTransactionsTopic reports whether __transaction_state does not exist, and would have replicas only behind sidecars.
func (f Facts) lacksTransactionsTopic() bool {
	return f.Err == nil && f.Replicas[TransactionsTopic] == nil && !slices.ContainsFunc(f.Live, func(broker int32) bool { return !f.reachesSidecar(broker) })
}

// needsTransactionsTopic reports whether only the lack of __transaction_state keeps the verification from kcoord. Without that
// topic, a broker has no coordinator to ask, and refuses all records of transactions.
func (f Facts) needsTransactionsTopic() bool {
	return f.lacksTransactionsTopic() && f.checkInterBroker(f.Live) == nil
}

// checkInterBroker fails unless the sidecars of some brokers get the verification, and pass it on.
func (f Facts) checkInterBroker(brokers []int32) error {
	hasDataBrokers := slices.ContainsFunc(f.Live, func(broker int32) bool { _, exists := f.Sidecars[broker]; return !exists })
	for _, broker := range brokers {
		_, isShared := f.Shared[broker]
		switch l := ListenersOf(f.Settings[broker]); {
		case len(l.Advertised) == 0:
			return fmt.Errorf("the listeners of broker %d are unknown: start it, and grant kcoord's account DescribeConfigs on the cluster", broker)
		case !f.verifies(broker) && isShared:
			return fmt.Errorf("broker %d still has the port of the listener %s, on which brokers verify transactions: %s", broker, l.InterBroker, moveAdvice)
		case !f.verifies(broker):
			return fmt.Errorf("broker %d does not advertise its sidecar on the listener %s, on which brokers verify transactions: run kcoord check", broker, l.InterBroker)
		case f.Old[broker] && !hasDataBrokers:
			return fmt.Errorf("the sidecar of broker %d is too old to pass on the brokers' verification: upgrade it", broker)
		}
	}
	return nil
}

// verifier returns a live broker that is known to verify transactions.
func (f Facts) verifier() (broker int32, exists bool) {
	for _, broker := range f.Live {
		if f.Settings[broker][VerificationKey] == "true" {
			return broker, true
		}
	}
	return -1, false
}

// BypassedVerification reports whether a verification can bypass kcoord. It returns two live brokers: verifier verifies
// transactions, and bypassed answers such requests itself although it has a sidecar. Unlike CheckVerification, it ignores brokers
// that are restarting or have not answered.
func (f Facts) BypassedVerification() (verifier, bypassed int32, exists bool) {
	verifier, exists = f.verifier()
	asked := f.Replicas[TransactionsTopic]
	if f.lacksTransactionsTopic() {
		asked = f.Live
	}
	for _, broker := range asked {
		if _, hasSidecar := f.Sidecars[broker]; exists && hasSidecar && slices.Contains(f.Live, broker) && f.knowsListeners(broker) && !f.verifies(broker) {
			return verifier, broker, true
		}
	}
	return -1, -1, false
}

// startDelay is how long a new sidecar may take to join its quorum and to identify its broker.
const startDelay = 10 * time.Second

// Detector notices data brokers, which are brokers without a sidecar. The zero value has seen none.
type Detector struct {
	since time.Time // when a live broker was first seen without a sidecar; zero if all have one
	has   bool
}

// HasDataBrokers reports whether a live broker has no sidecar. Such a broker counts at once if it has no replica of
// __consumer_offsets or __transaction_state. If it has a replica, it counts only after startDelay, because its sidecar may still
// be starting. The same delay applies to all brokers while the replicas of these topics are unknown.
func (d *Detector) HasDataBrokers(now time.Time, f Facts) bool {
	without := slices.DeleteFunc(slices.Clone(f.Live), func(broker int32) bool { _, exists := f.Sidecars[broker]; return exists })
	if len(without) == 0 {
		*d = Detector{}
		return false
	}
	coordinators := f.Coordinators()
	hasNoReplica := func(broker int32) bool { return len(coordinators) > 0 && !slices.Contains(coordinators, broker) }
	d.since = cmp.Or(d.since, now)
	d.has = d.has || now.Sub(d.since) >= startDelay || slices.ContainsFunc(without, hasNoReplica)
	return d.has
}
