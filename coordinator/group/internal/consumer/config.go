package consumer

import "time"

// Settings contains the settings that a group can override.
type Settings struct {
	SessionTimeout     time.Duration // group.consumer.session.timeout.ms
	HeartbeatInterval  time.Duration // group.consumer.heartbeat.interval.ms
	AssignmentInterval time.Duration // group.consumer.assignment.interval.ms: least time between two assignments
}

// Config contains the settings of consumer groups.
type Config struct {
	// Enabled allows consumer groups. If it is false, stored groups are frozen: their members are told to retry and do not time
	// out, and the only records written for these groups are tombstones.
	Enabled bool
	Settings
	MaxSize              int             // group.consumer.max.size
	Assignors            []string        // group.consumer.assignors: "uniform" and "range"; the first is the default
	RegexRefreshInterval time.Duration   // group.consumer.regex.refresh.interval.ms
	Migration            MigrationPolicy // group.consumer.migration.policy
}

// MigrationPolicy says in which directions a group may change its protocol while it has members.
type MigrationPolicy uint8

// The values of group.consumer.migration.policy.
const (
	MigrateBidirectional MigrationPolicy = iota
	MigrateUpgrade                       // only from classic to consumer
	MigrateDowngrade                     // only from consumer to classic
	MigrateDisabled
)
