package sidecars

import (
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
)

// SharedPorts describes a sidecar that takes over its broker's ports. The broker must then listen on loopback. Its advertised
// addresses stay the same, so they do not show whether the broker has moved to loopback. The nodes of a quorum exchange this type
// as JSON.
type SharedPorts struct {
	Upstreams []string `json:"upstreams"` // where the broker must listen
	AreTaken  bool     `json:"areTaken"`  // the sidecar holds all ports
}

// moveAdvice tells how a sidecar gets all ports of its broker.
const moveAdvice = "run kcoord init on its machine, and restart the broker"

// keepsPort reports whether a broker still listens on the port that its sidecar should take over. It prefers the broker's
// settings to the sidecar's report, which can be wrong in two ways: a sidecar also releases the port while its broker is down,
// and a dead sidecar cannot withdraw its report.
func (f Facts) keepsPort(broker int32) bool {
	shared, isShared := f.Shared[broker]
	bound := slices.Collect(maps.Values(addressesIn(f.Settings[broker][listenersKey])))
	if !isShared || len(bound) == 0 {
		return isShared && !shared.AreTaken
	}
	return slices.ContainsFunc(shared.Upstreams, func(upstream string) bool {
		return !slices.ContainsFunc(bound, func(address string) bool { return isLoopback(address) && portOf(address) == portOf(upstream) })
	})
}

// checkSharedPorts fails if clients can bypass a sidecar that takes over its broker's ports. It skips the sidecars that have
// ports of their own, because in that setup the broker's ports stay open anyway.
func (f Facts) checkSharedPorts() error {
	if f.AwaitsSidecars && len(f.Shared) > 0 {
		return errors.New("kcoord does not know the brokers of all sidecars yet: repeat the command")
	}
	for _, broker := range distinct(slices.Concat(f.Live, f.Coordinators())) {
		_, isShared := f.Shared[broker]
		switch unserved := Unserved(f.Settings[broker], f.Sidecars[broker]); {
		case !isShared:
		case f.Unanswered[broker] != nil:
			return fmt.Errorf("broker %d does not report its settings (%w): repeat the command when it answers", broker, f.Unanswered[broker])
		case f.keepsPort(broker) && !slices.Contains(f.Live, broker):
			return fmt.Errorf("broker %d is down, so kcoord cannot tell whether it has moved to loopback: start it", broker)
		case f.keepsPort(broker):
			return fmt.Errorf("broker %d has not moved to loopback, so clients can bypass kcoord: %s", broker, moveAdvice)
		case len(f.unadvertised(broker)) > 0:
			return fmt.Errorf("broker %d does not advertise its sidecar at %s: correct its %s", broker, strings.Join(f.unadvertised(broker), " and "), advertisedKey)
		case unserved != nil:
			return fmt.Errorf("clients can bypass kcoord on the listener %s of broker %d: %s", unserved[0], broker, moveAdvice)
		}
	}
	return nil
}

// Unserved returns the sorted names of the client listeners on which a broker does not advertise its sidecar. It ignores the
// listeners for replication and for controllers. It also ignores a listener on loopback, unless the sidecar is on loopback too.
func Unserved(settings map[string]string, sidecar []string) (names []string) {
	l, bound := ListenersOf(settings), addressesIn(settings[listenersKey])
	internal := strings.Split(strings.ToUpper(strings.ReplaceAll(settings[controllersKey]+","+settings[controlKey], " ", "")), ",")
	hasRemoteClients := slices.ContainsFunc(sidecar, func(address string) bool { return !isLoopback(address) })
	for _, name := range slices.Sorted(maps.Keys(l.Advertised)) {
		isServed := slices.ContainsFunc(sidecar, func(address string) bool { return leadsTo(l.Advertised[name], address) })
		isLocal := hasRemoteClients && isLoopback(bound[name]) && isLoopback(l.Advertised[name])
		if !isServed && !isLocal && name != l.InterBroker && !slices.Contains(internal, name) {
			names = append(names, name)
		}
	}
	return names
}

func isLoopback(address string) bool {
	host, _, _ := net.SplitHostPort(address)
	return host == "localhost" || net.ParseIP(host).IsLoopback()
}

func portOf(address string) string {
	_, port, _ := net.SplitHostPort(address)
	return port
}
