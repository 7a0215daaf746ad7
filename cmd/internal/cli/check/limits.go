package check

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"math"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kcoord/kcoord/cmd/internal/config"
	"github.com/kcoord/kcoord/internal/net/clienthost"
	"github.com/kcoord/kcoord/internal/text/shell"
)

// limits warns about the brokers' limits and quotas that work differently behind kcoord. A broker sees all clients at
// kcoord's address, and kcoord's own connections and requests count too.
func (c *checker) limits(ctx context.Context) {
	own := c.conn.LocalIP
	nodes := []int32{c.node}
	for _, b := range c.conn.Metadata.Brokers {
		if b.NodeID != c.node && !c.config.GatewayListen.Empty() {
			nodes = append(nodes, b.NodeID)
		}
	}
	before := len(c.found)
	configs, _ := c.admin.DescribeBrokerConfigs(ctx, nodes...) // checker.settings and checker.differences report unreadable settings
	isComplete := len(configs) == len(nodes)
	for _, of := range configs {
		isComplete = isComplete && of.Err == nil
		c.connectionLimits(ctx, of.Name, valuesOf(of), own)
	}
	quotas, err := c.admin.DescribeClientQuotas(ctx, false, nil)
	if err != nil && !errors.Is(err, kerr.ClusterAuthorizationFailed) && isComplete {
		c.add(Warn, "The brokers' quotas cannot be read: %s.", ShortError(err))
	}
	c.requestQuota(quotas)
	c.addressQuota(quotas, own)
	if len(c.found) == before && isComplete && err == nil {
		c.add(OK, "No limit of connections and no request quota restricts kcoord.")
	}
}

const unlimited = math.MaxInt32

// connectionLimits checks the settings of one broker. The argument own is kcoord's address.
func (c *checker) connectionLimits(ctx context.Context, broker string, values map[string]string, own netip.Addr) {
	const perIP, overrides = "max.connections.per.ip", "max.connections.per.ip.overrides"
	key, value := perIP, values[perIP]
	for entry := range strings.SplitSeq(values[overrides], ",") {
		if host, limit := config.SplitOverride(entry); host != "" && isAddressOf(ctx, host, own) {
			key, value = overrides, limit
		}
	}
	if n, ok := limitOf(value); ok {
		c.add(Warn, "Broker %s allows %d connections from kcoord's address (%s), and all clients arrive from there. "+
			"Put %s:%d into the broker's %s. To limit single clients, set %s in kcoord.", broker, n, key, own, unlimited, overrides, perIP)
	}
	for _, key := range slices.Sorted(maps.Keys(values)) {
		n, ok := limitOf(values[key])
		switch {
		case !ok:
		case strings.HasSuffix(key, "max.connections"):
			c.checkRoom(broker, key, n)
		case strings.HasSuffix(key, "max.connection.creation.rate"):
			c.add(Warn, "Broker %s has %s=%d. When kcoord restarts, all of its clients connect at once, and wait for this rate. "+
				"Raise it to the number of connections that you expect.", broker, key, n)
		}
	}
}

// ownConnections is the number of connections that a kcoord node needs for itself at a broker: about 25 that stay open, and up to
// 64 while it is busy copying offsets to the broker.
const ownConnections = 100

// checkRoom warns if clients can take all connections that a broker accepts, and leave none for kcoord. A gateway always gets the
// warning, because the command cannot see how many connections the other gateways allow.
func (c *checker) checkRoom(broker, key string, limit int) {
	isSidecar := c.config.GatewayListen.Empty()
	if isSidecar && c.config.MaxConnections <= limit-ownConnections {
		return
	}
	advice := "Remove this limit, or keep it at least %d above max.connections in kcoord."
	if !isSidecar {
		advice = "Remove this limit, or keep it at least %d per gateway above the sum of their max.connections. This check cannot see that sum, so it keeps warning."
	}
	c.add(Warn, "Broker %s has %s=%d. If clients take all these connections, kcoord gets none for itself, and transactions and new groups wait. "+
		advice, broker, key, limit, ownConnections)
}

// limitOf returns the number in a setting, unless it means no limit.
func limitOf(value string) (int, bool) {
	n, err := strconv.Atoi(strings.TrimSpace(value))
	return n, err == nil && n < unlimited
}

func isAddressOf(ctx context.Context, host string, addr netip.Addr) bool {
	found, err := clienthost.Resolve(ctx, host)
	return err == nil && found == addr
}

// addressQuota checks the rate of new connections from kcoord's address.
func (c *checker) addressQuota(quotas kadm.DescribedClientQuotas, own netip.Addr) {
	const key = "connection_creation_rate"
	for _, entity := range []string{"ip=" + own.String(), "ip=" + defaultEntity} {
		if rate, ok := quotaOf(quotas, entity, key); ok {
			if rate < unlimited {
				c.add(Warn, "The quota %s=%g for %s applies to all clients together, because they arrive from kcoord's address. Exempt this address.", key, rate, entity)
				c.addQuotaCommand(key, unlimited, "--entity-type", "ips", "--entity-name", own.String())
			}
			return
		}
	}
}

const (
	ownClientID = "kcoord"
	// enoughRequestTime is a request_percentage quota that kcoord's own requests never reach. It equals one thread of the broker.
	enoughRequestTime = 100
)

// requestQuota checks the quota that applies to kcoord's own requests.
func (c *checker) requestQuota(quotas kadm.DescribedClientQuotas) {
	const key = "request_percentage"
	name := strings.TrimPrefix(cmp.Or(c.principal, "ANONYMOUS"), "User:")
	user, anyUser, client, anyClient := "user="+name, "user="+defaultEntity, "client-id="+ownClientID, "client-id="+defaultEntity
	// The entities are in Kafka's order of precedence. The first one that has a quota applies.
	for _, entity := range []string{
		client + "," + user, anyClient + "," + user, user, client + "," + anyUser, anyClient + "," + anyUser, anyUser, client, anyClient,
	} {
		percentage, ok := quotaOf(quotas, entity, key)
		if !ok {
			continue
		}
		if percentage < enoughRequestTime {
			c.add(Warn, "The quota %s=%g for %s also throttles kcoord's own requests, so new topics and new transactional producers may wait. Give kcoord its own quota.",
				key, percentage, entity)
			c.addQuotaCommand(key, enoughRequestTime, "--entity-type", "users", "--entity-name", name, "--entity-type", "clients", "--entity-name", ownClientID)
		}
		return
	}
}

const defaultEntity = "<default>"

// quotaOf returns a quota of an entity. The entity is a sorted list such as "client-id=a,user=<default>".
func quotaOf(quotas kadm.DescribedClientQuotas, entity, key string) (float64, bool) {
	for _, q := range quotas {
		var parts []string
		for _, e := range q.Entity {
			name := *cmp.Or(e.Name, new(defaultEntity))
			if ip, err := netip.ParseAddr(name); err == nil && e.Type == "ip" {
				name = ip.String()
			}
			parts = append(parts, e.Type+"="+name)
		}
		slices.Sort(parts)
		i := slices.IndexFunc(q.Values, func(v kadm.ClientQuotaValue) bool { return v.Key == key })
		if i >= 0 && strings.Join(parts, ",") == entity {
			return q.Values[i].Value, true
		}
	}
	return 0, false
}

// addQuotaCommand attaches a command to the latest finding. The command sets a quota.
func (c *checker) addQuotaCommand(key string, value int, entity ...string) {
	c.found[len(c.found)-1].Command = shell.Command("kafka-configs.sh --bootstrap-server %s --command-config admin.properties --alter --add-config %s %s",
		c.toolsAddress(), key+"="+strconv.Itoa(value), entity)
}
