package config

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/kcoord/kcoord/coordinator/group"
)

// consumerGroupKeys returns the keys for the group protocol of KIP-848.
func consumerGroupKeys() []Key {
	keys := []Key{
		{
			Name: "group.coordinator.rebalance.protocols", Default: "classic,consumer,streams", Allowed: "a comma-separated list of classic, consumer, share, streams", form: plainList,
			Doc:   "Without `consumer`, kcoord refuses the requests of consumer groups. The other values have no effect.",
			parse: parseProtocols,
		},
		duration("group.consumer.session.timeout.ms", 45_000, 1, maxInt32, func(c *Config) *time.Duration { return &c.Group.Consumer.SessionTimeout },
			"The session timeout of members of consumer groups. Single groups can have their own `consumer.session.timeout.ms`."),
		duration("group.consumer.min.session.timeout.ms", 45_000, 1, maxInt32, func(c *Config) *time.Duration { return &c.MinConsumerSettings.SessionTimeout },
			"The shortest session timeout that a group can be configured with."),
		duration("group.consumer.max.session.timeout.ms", 60_000, 1, maxInt32, func(c *Config) *time.Duration { return &c.MaxConsumerSettings.SessionTimeout },
			"The longest session timeout that a group can be configured with."),
		duration("group.consumer.heartbeat.interval.ms", 5_000, 1, maxInt32, func(c *Config) *time.Duration { return &c.Group.Consumer.HeartbeatInterval },
			"How often members of consumer groups send heartbeats. Single groups can have their own `consumer.heartbeat.interval.ms`."),
		duration("group.consumer.min.heartbeat.interval.ms", 5_000, 1, maxInt32, func(c *Config) *time.Duration { return &c.MinConsumerSettings.HeartbeatInterval },
			"The shortest heartbeat interval that a group can be configured with."),
		duration("group.consumer.max.heartbeat.interval.ms", 15_000, 1, maxInt32, func(c *Config) *time.Duration { return &c.MaxConsumerSettings.HeartbeatInterval },
			"The longest heartbeat interval that a group can be configured with."),
		integer("group.consumer.max.size", maxInt32, 1, maxInt32, func(c *Config) *int { return &c.Group.Consumer.MaxSize },
			"The highest number of members in a consumer group."),
		{
			Name: assignorsKey, Default: "uniform,range", Allowed: "a comma-separated list of uniform, range and Java classes", form: plainList,
			Doc: "The available assignors. The first one is the default. kcoord ignores Java classes other than Kafka's own two, and logs a warning.",
			parse: func(c *Config, s string) error {
				c.Group.Consumer.Assignors, _ = parseAssignors(s)
				return nil
			},
		},
		migrationPolicyKey(),
		duration("group.consumer.regex.refresh.interval.ms", 600_000, 10_000, maxInt32, func(c *Config) *time.Duration { return &c.Group.Consumer.RegexRefreshInterval },
			"How often regular expressions in subscriptions are resolved while no topics change, so that they follow changes of ACLs."),
		duration("group.consumer.assignment.interval.ms", 1_000, 0, maxInt32, func(c *Config) *time.Duration { return &c.Group.Consumer.AssignmentInterval },
			"The shortest time between two assignments of a group. Single groups can have their own `consumer.assignment.interval.ms`."),
		duration("group.consumer.min.assignment.interval.ms", 0, 0, maxInt32, func(c *Config) *time.Duration { return &c.MinConsumerSettings.AssignmentInterval },
			"The shortest assignment interval that a group can be configured with."),
		duration("group.consumer.max.assignment.interval.ms", 15_000, 0, maxInt32, func(c *Config) *time.Duration { return &c.MaxConsumerSettings.AssignmentInterval },
			"The longest assignment interval that a group can be configured with."),
		boolean("group.consumer.assignor.offload.enable", true, nil, "kcoord always computes large assignments in the background, and small ones at once."),
	}
	for i := range keys {
		keys[i].WasUnsupported = true
	}
	return keys
}

func parseProtocols(c *Config, s string) error {
	c.OnlyClassicGroups = true
	for protocol := range strings.SplitSeq(strings.ToLower(s), ",") {
		switch strings.TrimSpace(protocol) {
		case "consumer":
			c.OnlyClassicGroups = false
		case "classic", "share", "streams":
		default:
			return errValue
		}
	}
	return nil
}

func migrationPolicyKey() Key {
	policies := map[string]group.MigrationPolicy{
		"bidirectional": group.MigrateBidirectional, "upgrade": group.MigrateUpgrade, "downgrade": group.MigrateDowngrade, "disabled": group.MigrateDisabled,
	}
	return Key{
		Name: "group.consumer.migration.policy", Default: "bidirectional", Allowed: "one of bidirectional, upgrade, downgrade, disabled",
		choices: []string{"bidirectional", "upgrade", "downgrade", "disabled"},
		Doc:     "In which direction groups with members can change between the classic and the consumer protocol.",
		parse: func(c *Config, s string) error {
			policy, ok := policies[strings.ToLower(s)]
			if !ok {
				return errValue
			}
			c.Group.Consumer.Migration = policy
			return nil
		},
	}
}

const assignorsKey = "group.consumer.assignors"

// assignorNames contains Kafka's names and classes of the assignors that kcoord has.
var assignorNames = map[string]string{
	"uniform": "uniform", "org.apache.kafka.coordinator.group.assignor.UniformAssignor": "uniform",
	"range": "range", "org.apache.kafka.coordinator.group.assignor.RangeAssignor": "range",
}

// parseAssignors splits a list of assignors into those that kcoord implements and the unknown ones. If kcoord implements none of
// them, the first result is the default list.
func parseAssignors(list string) (assignors, unknown []string) {
	for _, entry := range split(list, ",") {
		if name, ok := assignorNames[entry]; !ok {
			unknown = append(unknown, entry)
		} else if !slices.Contains(assignors, name) {
			assignors = append(assignors, name)
		}
	}
	if assignors == nil {
		assignors = []string{"uniform", "range"}
	}
	return assignors, unknown
}

// checkConsumerGroups warns about values that cannot work. They are not errors, so that kcoord still starts with existing
// settings.
func (c *Config) checkConsumerGroups() {
	s := c.setting(assignorsKey)
	if assignors, unknown := parseAssignors(strings.TrimSpace(s.Value)); unknown != nil {
		c.Warnings = append(c.Warnings, fmt.Sprintf("ignoring %q in %s %s, because kcoord cannot run Java classes: consumer groups use %s",
			strings.Join(unknown, ","), s.Key, s.Source, strings.Join(assignors, ",")))
	}
	if settings := c.Group.Consumer.Settings; settings.HeartbeatInterval >= settings.SessionTimeout {
		c.Warnings = append(c.Warnings, "members of consumer groups will time out: set group.consumer.heartbeat.interval.ms lower than group.consumer.session.timeout.ms")
	}
}
