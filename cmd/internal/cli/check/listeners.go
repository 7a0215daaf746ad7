package check

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/upstream"
	"github.com/kcoord/kcoord/cmd/internal/config"
	"github.com/kcoord/kcoord/cmd/internal/config/account"
	"github.com/kcoord/kcoord/internal/net/ssl"
)

const toFindLeader = "Start a majority of the voters. If they run, check the network between the quorum ports, quorum.ssl.* and quorum.node.principals."

// port checks that kcoord can listen, and that clients can connect to the advertised address.
func (c *checker) port(ctx context.Context, l config.Listener) {
	if c.config.TakesPort && c.leavesPortToBroker(ctx, l) {
		return
	}
	socket, err := net.Listen("tcp", l.Listen)
	var running answer
	if err != nil {
		running = probe(ctx, l.Listen, account.ThroughSidecar(l.Upstream, l))
	}
	_, isRefused := errors.AsType[*upstream.LoginError](running.err)
	switch {
	case err == nil:
		socket.Close()
		c.add(OK, "kcoord can listen on %s.", l.Listen)
	case isRefused && c.config.TakesPort: // the broker has left this port, so the process is probably kcoord
		c.add(Warn, "The process on %s refuses kcoord's account, so this check cannot tell whether it is kcoord.", l.Listen)
	case running.isKcoord():
		c.isRunning = true
		c.add(OK, "kcoord is already running on %s.", l.Listen)
		if running.lacksLeader && l.GatewayListen.Empty() {
			c.add(Fail, "This sidecar reaches no leader of its quorum, so it cannot serve groups and transactions. %s", toFindLeader)
		}
	default:
		if op, ok := errors.AsType[*net.OpError](err); ok {
			err = op.Err
		}
		c.add(Fail, "kcoord cannot listen on %s: %v. Choose another port with --listen, or stop the process or the systemd socket that uses it.", l.Listen, err)
	}
	if host, _, err := net.SplitHostPort(advertisedBy(l)); l.GatewayListen.Empty() && (err != nil || host == "" || net.ParseIP(host).IsUnspecified()) {
		c.add(Fail, "Clients cannot connect to %s. Set the address at which they reach this machine with --advertise HOST:PORT.", advertisedBy(l))
	}
}

// instanceAt returns the instance id of the kcoord that answers on an address, or "" if none does.
func instanceAt(ctx context.Context, address string, u config.Upstream) string {
	return probe(ctx, address, u).instance
}

// answer tells who responds on an address.
type answer struct {
	instance    string // empty unless it is a kcoord
	lacksLeader bool
	err         error // nil if a broker or a kcoord responds
}

func (a answer) isKcoord() bool { return a.instance != "" }

func probe(ctx context.Context, address string, u config.Upstream) answer {
	r, err := account.Probe(ctx, address, u)
	return answer{instance: r.Instance, lacksLeader: r.LacksLeader, err: err}
}

// listener checks the brokers' listener that is the upstream of kcoord's listener l.
func (c *checker) listener(ctx context.Context, l config.Listener) {
	refusal := Fail
	if l.GatewayListen.Empty() { // a refused login is only a warning for a sidecar, which needs to log in only at the listener of kcoord's account
		refusal = Warn
	}
	if c.config.TakesPort && !c.isAccountsListener(l) { // this listener may admit only brokers
		l.Upstream.SSL = account.ThroughSidecar(l.Upstream, l).SSL
		if !l.SSL.ChecksClients() { // so the login would test nothing that the broker's settings do not show
			refusal = OK
		}
	}
	conn, a := c.logIn(ctx, l.Upstream, refusal)
	if conn == nil {
		return
	}
	defer conn.Close()
	if clusterOf(conn) != clusterOf(c.conn) {
		c.add(Fail, "The broker on %s belongs to another cluster, %s. Correct the upstream of listener %s.", conn.Addr, clusterOf(conn), l.Name)
		return
	}
	if l.Upstream.Protocol.HasTLS() {
		c.clientCertificates(ctx, l, conn.Addr, a)
	}
	if l.GatewayListen.Empty() {
		c.fronts = append(c.fronts, front{l, conn.Metadata.Brokers})
	}
}

// nodeID checks that a sidecar can tell which broker it belongs to. Normally that is the broker that advertises the sidecar's
// address. But if no client uses the listener of kcoord's account, the sidecar must find its broker by the address that it
// connects to.
func (c *checker) nodeID(context.Context) {
	brokers := c.conn.Metadata.Brokers
	if _, isShared := account.SharedListener(c.config); isShared || !c.config.GatewayListen.Empty() || c.config.NodeID >= 0 || len(brokers) == 1 {
		return
	}
	if !slices.ContainsFunc(brokers, func(b kmsg.MetadataResponseBroker) bool { return addressOf(b) == c.conn.Addr }) {
		c.add(Fail, "No broker advertises %s, so kcoord cannot tell which broker is behind it. Set node.id to that broker's id.", c.conn.Addr)
	}
}

// unadvertised explains that no broker advertises this sidecar. Clients look up the coordinator's node id in Metadata, and
// connect to that node's address.
func (c *checker) unadvertised(ctx context.Context) {
	if c.fronts == nil {
		c.add(Warn, "kcoord cannot tell which brokers have a sidecar, and whether all replicas of %s have one. This check needs a login at the upstream of a listener.", bothTopics)
	}
	for _, f := range c.fronts {
		var at []string
		for _, b := range f.brokers {
			at = append(at, fmt.Sprintf("%d at %s", b.NodeID, addressOf(b)))
		}
		switch own := advertisedBy(f.Listener); {
		case len(at) > 1:
			c.addGap(max(c.groupsOwner, c.txnsOwner), Warn, "None of the brokers (%s) advertises kcoord's address, %s, so clients would bypass kcoord. "+
				"When kcoord runs, put this address into advertised.listeners of the broker behind it, and restart that broker. Or run kcoord as a gateway (gateway.listen).", firstNames(at), own)
		case instanceAt(ctx, addressOf(f.brokers[0]), account.ThroughSidecar(f.Upstream, f.Listener)) != "":
			c.add(Warn, "The broker already advertises a sidecar (broker %s), so clients would not find this one at %s. Give each sidecar its own broker, or run gateways (gateway.listen). "+
				"If both addresses lead to this kcoord, set advertise to the broker's.", at[0], own)
		default:
			c.isUnadvertised = true
			c.add(Warn, "The broker does not advertise kcoord's address (broker %s), so clients would bypass kcoord. To put kcoord in front, replace this address with %s in the broker's advertised.listeners, and restart the broker.", at[0], own)
		}
	}
}

// isAccountsListener reports whether kcoord's account uses the same listener of the brokers as l.
func (c *checker) isAccountsListener(l config.Listener) bool {
	shared, ok := account.SharedListener(c.config)
	return ok && shared.Name == l.Name
}

// markersThrough checks that kcoord can send transaction markers through the given sidecar, and that the broker then still sees
// the principal of kcoord's account.
func (c *checker) markersThrough(ctx context.Context, l config.Listener, sidecar string) {
	const toConnect = "Let upstream.ssl.truststore.* trust the sidecars, and let the sidecars trust the account's certificate"
	const toKeepPrincipal = "Give each sidecar ssl.client.auth=required and upstream.issuer.ssl.keystore.location"
	var conn *upstream.Conn
	a, err := account.Open(account.ThroughSidecar(c.config.Account, l), ssl.Open)
	if err == nil {
		conn, err = upstream.Connect(ctx, sidecar, a)
	}
	if err != nil {
		c.add(Fail, "kcoord cannot send transaction markers through the sidecar on %s: %s. %s.", sidecar, ShortError(err), toConnect)
		return
	}
	defer conn.Close()
	if principal := principalOf(conn); principal != c.principal {
		c.add(Warn, "Through the sidecar on %s, kcoord's account is %s instead of %s, so its transaction markers may be refused. %s.", sidecar, principal, c.principal, toKeepPrincipal)
	}
}
