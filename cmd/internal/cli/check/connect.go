package check

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/upstream"
	"github.com/kcoord/kcoord/cmd/internal/config"
	"github.com/kcoord/kcoord/cmd/internal/config/account"
	"github.com/kcoord/kcoord/internal/net/ssl"
)

// connect logs in with kcoord's account, and checks the broker's cluster.
func (c *checker) connect(ctx context.Context) bool {
	var a upstream.Account
	if c.conn, a = c.logIn(ctx, c.config.Account, Fail); c.conn == nil {
		return false
	}
	c.account = a
	if behind, err := netip.ParseAddrPort(c.conn.Addr); err == nil && c.config.TakesPort {
		c.conn.LocalIP = behind.Addr() // check limits and ACLs for this IP address: kcoord will connect from it once the broker listens on loopback
	}
	if err := c.openAdmin(a); err != nil {
		c.conn.Close()
		c.add(Fail, "%v.", err)
		return false
	}
	cluster, at := clusterOf(c.conn), c.conn.Addr
	if c.unmoved != nil {
		at = c.toolsAddress()
	}
	c.add(OK, "The broker on %s responds. It belongs to cluster %s (brokers: %d).", at, cluster, len(c.conn.Metadata.Brokers))
	if c.cluster != "" && c.cluster != cluster && c.config.ClusterID != cluster {
		c.add(Fail, "The data folder %s belongs to cluster %s. Correct upstream or --data, or keep its offsets for this cluster: start kcoord with --set cluster.id=%s.",
			c.config.Data, c.cluster, cluster)
	}
	if c.principal = principalOf(c.conn); c.principal != "" && (a.TLS != nil || a.SASL != nil) {
		c.add(OK, "kcoord's account is %s.", c.principal)
	}
	return true
}

// logIn connects to the first broker that responds. If none does, it adds a finding and returns nil. The argument refusal is the
// severity of the finding if the credentials are missing or wrong.
func (c *checker) logIn(ctx context.Context, u config.Upstream, refusal Level) (*upstream.Conn, upstream.Account) {
	note := ""
	if refusal != Fail {
		note = " Only this check needs the login; a sidecar works without it."
	}
	a, err := account.Open(u, ssl.Open)
	if err != nil {
		c.add(refusal, "kcoord cannot log in on %s: %v.%s", u.Servers[0], err, note)
		return nil, a
	}
	for i, addr := range u.Servers {
		if !c.config.WatchesOnly && instanceAt(ctx, addr, u) != "" {
			c.add(Fail, "%s is a kcoord, not a broker. Set --upstream to the broker's own listener.", addr)
			break
		}
		conn, err := upstream.Connect(ctx, addr, a)
		if err == nil {
			return conn, a
		}
		if login, ok := errors.AsType[*upstream.LoginError](err); ok {
			if u.Shared != nil { // do not name addr in the finding: the login may have gone to the port that the broker uses until kcoord takes it over
				addr = "this machine's broker (listener " + u.Shared.Name + ")"
				if refusal == Fail {
					note = " Check that the account exists there, and that kcoord has its password."
				}
			}
			c.add(refusal, "kcoord cannot log in on %s with its %s settings: %v.%s", addr, u.Spelling.Text("upstream.*"), u.Spelling.Wrap(login), note)
			break
		}
		level := Fail
		if i < len(u.Servers)-1 {
			level = Warn
		}
		c.add(level, "No broker responds on %s: %s. Check that the broker is running, that this is a %s listener, that no firewall blocks it, "+
			"and that it has not reached a limit of connections.", addr, ShortError(err), u.Protocol)
	}
	return nil, a
}

// openAdmin creates a client for the whole cluster. A broker that is already configured for kcoord advertises kcoord's address.
// When the client dials that address, it connects directly to the broker, and bypasses kcoord.
func (c *checker) openAdmin(a upstream.Account) (err error) {
	brokers, others, local := c.conn.Metadata.Brokers, a, ""
	if len(brokers) == 0 {
		return errors.New("the broker reports a cluster without brokers: wait until it has started")
	}
	c.node = brokers[0].NodeID
	l, isShared := account.SharedListener(c.config)
	i := slices.IndexFunc(brokers, func(b kmsg.MetadataResponseBroker) bool { return addressOf(b) == advertisedBy(l) })
	if isShared && i >= 0 {
		c.node, local = brokers[i].NodeID, advertisedBy(l)
		if others, err = account.Open(account.ThroughSidecar(c.config.Account, l), ssl.Open); err != nil {
			return err
		}
	}
	options := a.ClientOptions(c.conn.Addr, func(ctx context.Context, to string) (net.Conn, error) {
		if len(brokers) == 1 || to == local || to == c.conn.Addr {
			return a.Dial(ctx, c.conn.Addr)
		}
		return others.Dial(ctx, to)
	})
	c.client, err = kgo.NewClient(append(options, kgo.ClientID("kcoord-check"), kgo.RequestRetries(1), kgo.RetryTimeout(5*time.Second))...)
	c.admin = kadm.NewClient(c.client)
	return err
}

func clusterOf(conn *upstream.Conn) string { return *cmp.Or(conn.Metadata.ClusterID, new("")) }

func addressOf(b kmsg.MetadataResponseBroker) string {
	return net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port)))
}

func advertisedBy(l config.Listener) string { return cmp.Or(l.Advertise, l.Listen) }
