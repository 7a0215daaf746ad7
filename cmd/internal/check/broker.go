package check

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
)

// versions checks that the broker supports the requests that kcoord sends.
func (c *checker) versions() {
	highest := map[int16]int16{}
	for _, k := range c.conn.Versions.ApiKeys {
		highest[k.ApiKey] = k.MaxVersion
	}
	metadata, has := highest[3]
	switch {
	case !has || metadata < 4:
		c.add(Fail, "The broker is too old: it supports Metadata up to version %d, but kcoord needs version 4 (Kafka 0.11).", metadata)
	case metadata < 10:
		c.add(Warn, "The broker has no topic ids, which Kafka 2.8 introduced (it supports Metadata up to version %d). If a topic is deleted and created again within %s, kcoord does not notice and keeps the old offsets. Clients cannot use group.protocol=consumer.", metadata, time.Second)
	default:
		c.add(OK, "The broker's API versions are new enough (Metadata up to version %d).", metadata)
	}
}

// settings checks the broker's configuration.
func (c *checker) settings(ctx context.Context) {
	configs, err := c.admin.DescribeBrokerConfigs(ctx, c.node)
	var of kadm.ResourceConfig
	if err == nil {
		of, err = configs.On(strconv.Itoa(int(c.node)), nil)
		err = errors.Join(err, of.Err)
	}
	if err != nil {
		c.add(Warn, "The broker's settings cannot be read (%s). Make sure yourself that transaction.partition.verification.enable is false. This check needs DescribeConfigs on the cluster.", ShortError(err))
		if errors.Is(err, kerr.ClusterAuthorizationFailed) {
			c.mayAllowEveryone = true
			c.addGrant("DescribeConfigs", onCluster)
		}
		return
	}
	values := map[string]string{}
	for _, e := range of.Configs {
		if e.Value != nil {
			values[e.Key] = *e.Value
		}
		if e.Key == "allow.everyone.if.no.acl.found" { // Kafka hides the values of its plugins' settings
			c.mayAllowEveryone = e.MaybeValue() != "false"
		}
	}
	c.hasAuthorizer = values["authorizer.class.name"] != ""
	switch v, has := values["transaction.partition.verification.enable"]; {
	case !has:
		c.add(OK, "The broker does not verify the partitions of transactions (Kafka before 3.6).")
	case v == "false":
		c.add(OK, "transaction.partition.verification.enable is false.")
	default:
		c.add(Warn, "transaction.partition.verification.enable is %s: the broker would ask its own coordinator about transactions that kcoord coordinates, and refuse their records. Set it to false before transactions go through kcoord.", v)
	}
	if v, has := values["offsets.topic.num.partitions"]; has && v != strconv.Itoa(c.config.Shards) {
		c.add(Warn, "The broker has offsets.topic.num.partitions=%s, and kcoord must have the same value from its first start on. Pass the broker's server.properties to kcoord serve with --properties.", v)
	}
	own := int64(c.config.Group.Retention / time.Minute)
	if minutes, err := strconv.ParseInt(values["offsets.retention.minutes"], 10, 64); err == nil && minutes > own {
		c.add(Warn, "The broker has offsets.retention.minutes=%d, but kcoord has %d, so the offsets of moved groups would expire earlier. Pass the broker's server.properties to kcoord serve with --properties.", minutes, own)
	}
}

// firstNames returns the first few names of a list and the number of the others.
func firstNames(names []string) string {
	if more := len(names) - 5; more > 0 {
		names = append(slices.Clone(names[:5]), fmt.Sprintf("and %d more", more))
	}
	return strings.Join(names, ", ")
}
