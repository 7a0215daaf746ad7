package featureguard

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/upgrade"
	"github.com/kcoord/kcoord/internal/model/features"
	"github.com/kcoord/kcoord/internal/text/table"
	"github.com/kcoord/kcoord/internal/wait"
	mv "github.com/kcoord/kcoord/metadataversion"
)

const (
	// monitorInterval is the time between two comparisons with the cluster. While a feature is off, each comparison scans the
	// list of groups or transactional ids.
	monitorInterval = 5 * time.Second
	maxNames        = 10
)

// Coordinator tells a Monitor which features kcoord needs. The Monitor compares them with the cluster's features.
type Coordinator interface {
	Finalized() upgrade.Finalized
	Pending() *features.Request
	NoteClusterGroupVersion(had bool) error
	// ConsumerGroups returns the groups with group.protocol=consumer.
	ConsumerGroups(ctx context.Context) ([]string, error)
	// IDsOfVersion2 returns the transactional ids whose producer is known to use transaction version 2.
	IDsOfVersion2(ctx context.Context) ([]string, error)
}

// Monitor notices when the cluster has turned off a feature that kcoord's groups or transactional ids need. The Guard
// cannot prevent that, because a request can go directly to a controller, or to a broker without a sidecar.
//
// It compares regularly, so it also finds a downgrade that happened before a start or a failover.
type Monitor struct {
	own     Coordinator
	cluster func() *kmsg.ApiVersionsResponse
	log     zerolog.Logger

	needs atomic.Pointer[[]features.Need]

	// Only Run uses these fields.
	warned map[string]bool // by feature: whether the log has warned that its level is too low
	levels mv.Levels       // the cluster's feature levels at the latest check
}

// NewMonitor returns a monitor. The function cluster returns a broker's latest response, or nil while no broker responds.
func NewMonitor(own Coordinator, cluster func() *kmsg.ApiVersionsResponse, log zerolog.Logger) *Monitor {
	return &Monitor{own: own, cluster: cluster, log: log, warned: map[string]bool{}}
}

// Needs returns the result of the latest comparison between kcoord and the cluster, with one entry for each feature. It returns
// nil if kcoord cannot tell.
func (m *Monitor) Needs() []features.Need {
	if needs := m.needs.Load(); needs != nil {
		return *needs
	}
	return nil
}

// Run compares the features that kcoord needs with those of the cluster until ctx ends. It does so at regular intervals, and at
// once when the cluster lowers a feature level.
func (m *Monitor) Run(ctx context.Context) {
	var comparedAt time.Time
	for {
		cluster := m.cluster()
		if cluster == nil || len(cluster.FinalizedFeatures) == 0 { // a broker reports no features while it starts, or with ZooKeeper
			m.needs.Store(nil)
		} else {
			hasDropped := m.noteLevels(cluster)
			if hasDropped || time.Since(comparedAt) >= monitorInterval {
				m.update(ctx, cluster)
				comparedAt = time.Now()
			}
		}
		if wait.Sleep(ctx, pollInterval) != nil {
			return
		}
	}
}

// noteLevels reports whether, since the last call, the cluster's level of a feature has dropped below kcoord's own level. It logs
// a warning about such a drop even if none of kcoord's groups or transactional ids is affected, because the brokers' own clients
// may be affected.
func (m *Monitor) noteLevels(cluster *kmsg.ApiVersionsResponse) (hasDropped bool) {
	for _, f := range []mv.Feature{mv.GroupVersion, mv.TransactionVersion} {
		before, level := m.levels[f], features.Level(cluster, f.String())
		m.levels[f] = level
		if level >= before {
			continue
		}
		// Do not warn about a downgrade that was requested through kcoord. Such a request stays pending until kcoord has lowered
		// its own level. Read the pending request first and kcoord's level second: then either the request is still pending, or
		// the level is already lowered.
		pending := m.own.Pending()
		if pending != nil && pending.IsShownBy(cluster) || m.own.Finalized().Levels[f] <= level {
			continue
		}
		hasDropped = true
		m.log.Warn().Str("audit", "versions").Msgf("the cluster's %s has dropped from %d to %d, and kcoord's own level has not followed: "+
			"see https://github.com/kcoord/kcoord/blob/main/docs/operate/upgrade-kafka.md#if-a-downgrade-bypasses-kcoord", f, before, level)
	}
	return hasDropped
}

func (m *Monitor) update(ctx context.Context, cluster *kmsg.ApiVersionsResponse) {
	needs, err := m.compare(ctx, cluster)
	if err != nil {
		m.log.Debug().Err(err).Msg("cannot compare kcoord's needs with the cluster's features; trying again")
	}
	m.needs.Store(&needs)
	for _, need := range needs {
		m.logChange(need)
	}
}

func (m *Monitor) logChange(need features.Need) {
	isTooLow := need.Affected > 0
	switch {
	case isTooLow == m.warned[need.Feature]:
	case isTooLow:
		m.log.Warn().Str("feature", need.Feature).Str("command", need.Command).Msg(need.Text)
	default:
		m.log.Info().Str("feature", need.Feature).Msg("the cluster's level of the feature is no longer too low for kcoord")
	}
	m.warned[need.Feature] = isTooLow
}

func (m *Monitor) compare(ctx context.Context, cluster *kmsg.ApiVersionsResponse) ([]features.Need, error) {
	groups, err := m.affectedGroups(ctx, cluster)
	if err != nil {
		return nil, err
	}
	// Kafka accepts the requests of transaction version 2 even at the feature level transaction.version=1. But producers send
	// them only after they have seen level 2.
	var ids []string
	if features.Level(cluster, mv.TransactionVersion.String()) == 0 {
		if ids, err = m.own.IDsOfVersion2(ctx); err != nil {
			return nil, err
		}
	}
	return []features.Need{
		needOf(cluster, mv.GroupVersion, groups, "group", "group.protocol=consumer", "restart the consumers with group.protocol=classic, and start one such consumer for a moment in each empty group"),
		needOf(cluster, mv.TransactionVersion, ids, "transactional id", "transaction version 2", "restart the producers, and commit one transaction with each id, or run kcoord txns retire PATTERN for unused ids"),
	}, nil
}

// IsKafka4ForGood reports whether a cluster can no longer go back to Kafka 3. In such a cluster, the features group.version and
// transaction.version are normally turned on.
func IsKafka4ForGood(cluster *kmsg.ApiVersionsResponse) bool {
	return features.Level(cluster, mv.FeatureName) >= mv.V4_0_IV1.Level()
}

// affectedGroups returns kcoord's consumer groups if the cluster has turned group.version off. The level is also 0 in an older
// cluster that never had the feature, which is harmless. To tell the two cases apart, kcoord stores whether the cluster had the
// feature.
func (m *Monitor) affectedGroups(ctx context.Context, cluster *kmsg.ApiVersionsResponse) (groups []string, err error) {
	own := m.own.Finalized()
	isOn := features.Level(cluster, mv.GroupVersion.String()) > 0
	isExpected := IsKafka4ForGood(cluster) || own.ClusterHadGroupVersion
	if !isOn && isExpected && own.Levels[mv.GroupVersion] > 0 { // if kcoord's own level is 0, the downgrade of its records deletes its consumer groups anyway
		if groups, err = m.own.ConsumerGroups(ctx); err != nil {
			return nil, err
		}
	}
	had := isOn || len(groups) > 0
	if had != own.ClusterHadGroupVersion && !IsKafka4ForGood(cluster) {
		_ = m.own.NoteClusterGroupVersion(had) // a full disk must not hide the result; the next comparison tries again
	}
	return groups, nil
}

func needOf(cluster *kmsg.ApiVersionsResponse, f mv.Feature, names []string, noun, protocol, remedy string) features.Need {
	need := features.Need{Feature: f.String(), Affected: len(names)}
	if len(names) == 0 {
		return need
	}
	slices.Sort(names)
	need.Names = slices.Clone(names[:min(len(names), maxNames)])
	need.Text = fmt.Sprintf("The cluster is at %s=0, but kcoord has %s with %s (%s). kcoord still serves these clients, but the brokers could not take them over. ",
		f, table.Count(int64(len(names)), noun), protocol, table.List(names, len(names), maxNames, printName))
	isSupported := slices.ContainsFunc(cluster.SupportedFeatures, func(s kmsg.ApiVersionsResponseSupportedFeature) bool {
		return s.Name == need.Feature && s.MaxVersion >= f.Highest()
	})
	if !isSupported {
		need.Text += "The brokers' release lacks the feature, so " + remedy + "."
		return need
	}
	need.Text += "Raise the feature. "
	if f == mv.TransactionVersion { // advise a restart: after a failed write, a broker blocks the transactional id until it reloads the id's state
		need.Text += "Then restart the brokers one at a time, because their own transactions may hang and block consumers. "
	}
	need.Text += "To lower the feature safely afterwards, send the downgrade through kcoord, which names the steps. The command raises the feature."
	need.Command = fmt.Sprintf("kafka-features.sh --bootstrap-server BROKER upgrade --feature %s=%d", f, f.Highest())
	return need
}
