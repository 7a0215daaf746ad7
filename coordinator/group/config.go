package group

import (
	"time"

	"github.com/kcoord/kcoord/coordinator/group/classic"
	"github.com/kcoord/kcoord/internal/model/membercheck"
)

// Config contains the settings of the group coordinator.
type Config struct {
	MinSessionTimeout      time.Duration // group.min.session.timeout.ms
	MaxSessionTimeout      time.Duration // group.max.session.timeout.ms
	InitialRebalanceDelay  time.Duration // group.initial.rebalance.delay.ms
	MaxSize                int           // group.max.size
	MaxMemberBytes         int           // group.members.max.bytes, for all shards together; 0: no limit
	MaxBatchBytes          int           // max.message.bytes of __consumer_offsets; see maxBatch for its bounds
	MetadataMaxChars       int           // offset.metadata.max.bytes; in UTF-16 units, as in Kafka
	Retention              time.Duration // offsets.retention.minutes
	RetentionCheckInterval time.Duration // offsets.retention.check.interval.ms

	// LegacyTxnCommit is the policy for transactional commits that are not from a current group member
	// (transaction.offset.commit.legacy). LegacyTxnCommitOf contains the groups that have another policy. Kafka has no
	// such setting.
	LegacyTxnCommit   LegacyPolicy
	LegacyTxnCommitOf map[string]LegacyPolicy
	// LegacyTxnCommitPatterns sets the policy of the groups that are not in LegacyTxnCommitOf. The first pattern that matches
	// counts.
	LegacyTxnCommitPatterns []membercheck.Pattern[LegacyPolicy]

	Consumer ConsumerConfig // group.consumer.*

	History bool // history.enable
}

// Configure changes the settings. Running timers keep their times, and members keep their session timeouts. Configure must not be
// called while the machine handles a request or a timer.
func (m *Machine) Configure(cfg Config) {
	shorter := cfg.Retention < m.cfg.Retention
	m.mustThaw = m.mustThaw || cfg.Consumer.Enabled && !m.cfg.Consumer.Enabled
	m.setConfig(cfg)
	if !shorter && !m.mustThaw {
		return
	}
	for e := range m.dir.All() {
		if e.Stored {
			m.checkSoon(e)
		}
	}
}

func (m *Machine) setConfig(cfg Config) {
	m.cfg = cfg
	m.expiry.Interval = cfg.RetentionCheckInterval
	m.step.Config = classic.Config{InitialRebalanceDelay: cfg.InitialRebalanceDelay, MaxSize: cfg.MaxSize, MaxMemberBytes: cfg.MaxMemberBytes}
	m.step.Config.MaxBatchBytes, m.consumers.MaxBatchBytes = m.cfg.maxBatch(), m.cfg.maxBatch()
	m.consumers.Config, m.consumers.MaxClassicSize, m.consumers.MaxMemberBytes = cfg.Consumer, cfg.MaxSize, cfg.MaxMemberBytes
}
