package check

import (
	"context"
	"errors"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kcoord/kcoord/cmd/internal/cli/guard"
	"github.com/kcoord/kcoord/cmd/internal/config"
	"github.com/kcoord/kcoord/internal/cluster/sidecars"
	"github.com/kcoord/kcoord/internal/text/table"
)

// settings checks the broker's configuration.
func (c *checker) settings(ctx context.Context) {
	configs, err := c.admin.DescribeBrokerConfigs(ctx, c.node)
	var of kadm.ResourceConfig
	if err == nil {
		of, err = configs.On(strconv.Itoa(int(c.node)), nil)
		err = errors.Join(err, of.Err)
	}
	if err != nil {
		c.add(Warn, "The broker's settings cannot be read (%s), so kcoord cannot tell whether its limits are stricter than the broker's. "+
			"Pass the broker's server.properties to kcoord serve with --properties. This check needs DescribeConfigs on the cluster.", ShortError(err))
		if !c.config.GatewayListen.Empty() {
			c.add(Warn, "Make sure yourself that %s is false, as a gateway needs.", verificationKey)
		}
		if errors.Is(err, kerr.ClusterAuthorizationFailed) {
			c.mayAllowEveryone = true
			c.hiddenRetention(config.Brokers{IsRefused: true})
		}
		return
	}
	values := valuesOf(of)
	c.mayAllowEveryone = slices.ContainsFunc(of.Configs, func(e kadm.Config) bool { return mayBeAllowEveryone(e.Key, e.Value) })
	if c.config.TakesPort {
		c.replicaLag(values)
	}
	c.protocolVersion(values)
	c.hasAuthorizer = values["authorizer.class.name"] != ""
	switch v, has := values[verificationKey]; {
	case c.isUnadvertised && v == "true" && c.isRunning && c.txnsOwner == kcoord:
		c.add(Fail, "The broker's verification does not reach kcoord, so it refuses the records of kcoord's transactions. Advertise the sidecar on the inter-broker listener.")
	case c.config.GatewayListen.Empty(): // checker.sidecars checks the setting on all brokers
	case !has:
		c.add(OK, "The broker does not verify the partitions of transactions (Kafka before 3.6).")
	case v == "false":
		c.add(OK, "transaction.partition.verification.enable is false.")
	default:
		c.add(Warn, "transaction.partition.verification.enable is %s, so the broker would refuse the records of kcoord's transactions, and new groups and transactional ids stay with the broker. "+
			"Set it to false once all producers connect through kcoord.", v)
	}
	if v, has := values[shardsKey]; has && v != strconv.Itoa(c.config.Shards) {
		c.add(Warn, "The broker has offsets.topic.num.partitions=%s, and kcoord must have the same value from its first start on. Pass the broker's server.properties to kcoord serve with --properties.", v)
	}
	c.differences(ctx, values)
}

// replicaLag checks that the guard stops a broker with a dead sidecar before that broker drops its followers.
func (c *checker) replicaLag(values map[string]string) {
	const key = "replica.lag.time.max.ms"
	if ms, err := strconv.ParseInt(values[key], 10, 64); err == nil && ms < guard.MinReplicaLag.Milliseconds() {
		c.add(Warn, "%s is %d. If the sidecar dies, the broker drops its followers before the guard has stopped it, and its partitions go offline. Set at least %d.",
			key, ms, guard.MinReplicaLag.Milliseconds())
	}
}

// differences compares kcoord's settings with those of all brokers. The caller has already read the settings of one broker,
// c.node, and passes them in the argument own.
func (c *checker) differences(ctx context.Context, own map[string]string) {
	brokers := config.Brokers{Values: map[int32]map[string]string{c.node: own}}
	var others []int32
	for _, b := range c.conn.Metadata.Brokers {
		if b.NodeID != c.node {
			others = append(others, b.NodeID)
		}
	}
	var configs kadm.ResourceConfigs
	if len(others) > 0 {
		configs, _ = c.admin.DescribeBrokerConfigs(ctx, others...) // after an error, configs lacks the brokers that failed
	}
	var silent []string
	for _, node := range others {
		name := strconv.Itoa(int(node))
		if of, err := configs.On(name, nil); err == nil && of.Err == nil {
			brokers.Values[node] = valuesOf(of)
		} else {
			silent = append(silent, name)
			brokers.IsRefused = brokers.IsRefused || errors.Is(of.Err, kerr.ClusterAuthorizationFailed)
		}
	}
	if silent != nil {
		c.add(Warn, "The settings of some brokers cannot be read (%s), so kcoord cannot tell whether it is stricter than they are. Check that this machine can reach them.", firstNames(silent))
	}
	differences := c.config.Differences(brokers)
	for _, d := range differences {
		switch {
		case d.Key == shardsKey && own[shardsKey] != strconv.Itoa(c.config.Shards): // a wrong number of shards has its own warning
		case d.IsStricter:
			c.add(Warn, "%s.", d.Text)
		default:
			c.add(OK, "%s.", d.Text)
		}
	}
	if !c.hiddenRetention(brokers) && differences == nil && silent == nil {
		c.add(OK, "kcoord has the same limits and retention times as the brokers.")
	}
}

// hiddenRetention warns of each retention time that the brokers do not show. It reports whether it has warned.
func (c *checker) hiddenRetention(brokers config.Brokers) bool {
	hidden := c.config.HiddenRetention(brokers)
	for _, d := range hidden {
		c.add(Warn, "%s.", d.Text)
	}
	return hidden != nil
}

const (
	shardsKey       = "offsets.topic.num.partitions"
	verificationKey = sidecars.VerificationKey
)

// valuesOf returns the settings that a broker does not hide.
func valuesOf(of kadm.ResourceConfig) map[string]string {
	values := map[string]string{}
	for _, e := range of.Configs {
		if e.Value != nil {
			values[e.Key] = *e.Value
		}
	}
	return values
}

// firstNames returns the first few names of a list and the number of the others.
func firstNames(names []string) string {
	return table.FirstNames(names, 5)
}
