package check

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/kcoord/kcoord/cmd/internal/config"
	"github.com/kcoord/kcoord/cmd/internal/config/account"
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
	if !f.HasMoved {
		c.unmoved = append(c.unmoved, l.Name)
	}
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

func (c *checker) hasNotMoved(l config.Listener) bool { return slices.Contains(c.unmoved, l.Name) }

// toolsAddress returns an address from which Kafka's tools can bootstrap. It prefers the sidecar's port to the broker's loopback
// port. The loopback port has no TLS, but the tools need TLS to reach the other brokers.
func (c *checker) toolsAddress() string {
	if l := c.config.Account.Shared; l != nil {
		return cmp.Or(c.openAddress, advertisedBy(*l))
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
	isInterBroker := func(name string) bool { return name == own.listeners().InterBroker } // it has its own findings
	if names := slices.DeleteFunc(sidecars.Unserved(own.settings, addresses), isInterBroker); len(names) > 0 {
		c.add(Warn, "Some listeners of broker %d do not lead through its sidecar: %s. Their clients bypass kcoord. "+
			"Add these listeners to kcoord's listeners, unless no application uses them.", own.id, strings.Join(names, ", "))
	}
}
