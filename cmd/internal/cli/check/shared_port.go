package check

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"strconv"
	"strings"

	"github.com/kcoord/kcoord/cmd/internal/config"
	"github.com/kcoord/kcoord/cmd/internal/config/account"
	"github.com/kcoord/kcoord/cmd/internal/datafolder"
	"github.com/kcoord/kcoord/internal/cluster/sidecars"
)

// leavesPortToBroker checks a listener with sidecar.takes.port. It reports whether the broker keeps the port for now, so that
// kcoord need not listen on it yet.
func (c *checker) leavesPortToBroker(ctx context.Context, l config.Listener) bool {
	p, err := account.OpenSharedPort(l)
	if err != nil {
		c.add(Fail, "%v.", err)
		return true
	}
	f := p.Inspect(ctx)
	c.hasUnmovedListener = c.hasUnmovedListener || !f.HasMoved
	switch {
	case f.Mistake != nil:
		c.add(Fail, "kcoord cannot take the port %s: %v.", l.Listen, f.Mistake)
	case f.HasMoved:
		return false
	default:
		if err := couldListen(l.Listen); err != nil {
			c.add(Fail, "kcoord could not listen on %s after the broker's move: %v.", l.Listen, err)
		} else {
			c.add(OK, "kcoord takes the port %s once the broker listens on %s.", l.Listen, l.Upstream.Servers[0])
		}
	}
	return true
}

// couldListen tests whether kcoord could listen on an address. It does not occupy the address, because the broker still uses it
// or may be about to start.
func couldListen(address string) error {
	host, port, _ := net.SplitHostPort(address) // config has validated it
	socket, err := net.Listen("tcp", net.JoinHostPort(host, "0"))
	if err != nil {
		return fmt.Errorf("%s: correct kcoord's listeners", ShortError(err))
	}
	socket.Close()
	first, _ := os.ReadFile("/proc/sys/net/ipv4/ip_unprivileged_port_start") // empty after an error
	firstFree, _ := strconv.Atoi(strings.TrimSpace(string(first)))
	if number, _ := strconv.Atoi(port); number < firstFree && os.Geteuid() != 0 {
		return errors.New("only root may use this port: lower the kernel's net.ipv4.ip_unprivileged_port_start")
	}
	return nil
}

// movedBrokers checks which brokers have handed their ports to sidecars, and now listen on a loopback address. A broker's
// advertised addresses stay the same when it moves, so they do not reveal the move.
func (c *checker) movedBrokers(ctx context.Context, s *survey) {
	unmoved := s.brokers.where(func(b *broker) bool { return b.isOwn && c.hasUnmovedListener || isDataBroker(b) })
	isInUse := func(b *broker) bool { // this sidecar's broker counts only after kcoord has run here; otherwise kcoord init, which precedes the broker's move to loopback, would fail
		return (hasInternalReplica(b) || hasUserPartitions(b)) && (!b.isOwn || datafolder.IsUsed(c.config.Data))
	}
	if unmoved != nil {
		level := Warn
		if unmoved.any(isInUse) && !leavesNewNames(c.config) { // new groups or transactional ids already go to kcoord, so all brokers in use should have moved by now
			level = Fail
		}
		c.add(level, "Clients bypass kcoord at the brokers that still have their ports: %s. Run kcoord init on their machines if they have no sidecar yet. Then move these brokers to loopback, one at a time.", unmoved)
		return
	}
	for _, f := range c.fronts {
		c.advertised(ctx, f.Listener, f.brokers)
	}
}

// toolsAddress returns an address from which Kafka's tools can bootstrap. It prefers the sidecar's port to the broker's loopback
// port. The loopback port has no TLS, but the tools need TLS to reach the other brokers.
func (c *checker) toolsAddress() string {
	if l := c.config.Account.Shared; l != nil {
		return advertisedBy(*l)
	}
	return c.conn.Addr
}

// unservedListeners warns if the broker has client listeners that this sidecar does not serve.
func (c *checker) unservedListeners(own *broker) {
	var addresses []string
	for _, l := range c.config.Listeners {
		addresses = append(addresses, advertisedBy(l))
	}
	if !c.config.TakesPort {
		addresses = append(addresses, c.config.Upstreams...) // the account may have a listener of its own
	}
	if names := sidecars.Unserved(own.settings, addresses); names != nil {
		c.add(Warn, "Some listeners of broker %d do not lead through its sidecar: %s. Their clients bypass the member check, and nothing verifies their transactions. "+
			"Add these listeners to kcoord's listeners, unless no application uses them.", own.id, strings.Join(names, ", "))
	}
}
