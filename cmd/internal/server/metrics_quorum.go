package server

import (
	"slices"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/kcoord/kcoord/storage/quorum"
)

// quorumMetrics collects the metrics of a node of a quorum.
type quorumMetrics struct {
	status   func() quorum.Status
	describe func() (quorum.Description, bool)
}

var (
	descIsLeader      = desc("kcoord_quorum_leader", "1 if this node leads its quorum, otherwise 0.")
	descHasLeader     = desc("kcoord_quorum_has_leader", "1 if this node knows a leader. It stays 0 while a majority of the voters is missing.")
	descTerm          = desc("kcoord_quorum_term", "The current term, which Kafka calls the leader epoch.")
	descMembers       = desc("kcoord_quorum_members", "Number of voters and of observers.", "kind")
	descCommitted     = desc("kcoord_quorum_committed_index", "Index of the last entry that this node knows to be committed.")
	descOwnLag        = desc("kcoord_quorum_lag_entries", "Committed entries that this node has not applied yet.")
	descElections     = desc("kcoord_quorum_elections_total", "Elections that this node has started.")
	descLeaderChanges = desc("kcoord_quorum_leader_changes_total", "New leaders that this node has seen.")
	descSnapshots     = desc("kcoord_quorum_snapshots_total", "Snapshots that this node has sent or installed.", "what")
	descSnapshotBytes = desc("kcoord_quorum_snapshot_bytes", "Received and total size of the snapshot that is arriving, or 0.", "part")
	descVoterLag      = desc("kcoord_quorum_voter_lag_entries", "Committed entries that a voter does not have on disk. Only on the leader.", "node")
	descVoterUp       = desc("kcoord_quorum_voter_up", "1 if a voter has answered in the last two seconds, and its disk is neither stalled nor full. Only on the leader.", "node")
	descNodeGone      = desc("kcoord_quorum_node_gone", "1 for each voter or observer that has stopped answering the leader, until it returns or is removed. The broker is empty if it is unknown.", "node", "broker")
	descClockOffset   = desc("kcoord_quorum_clock_offset_seconds", "How far a node's clock is ahead of the leader's. Only on the leader.", "node")
	descDifferences   = desc("kcoord_quorum_differing_settings", "Settings for retention, owners and exemptions in which a node differs from the leader. Only on the leader.", "node")
)

// Describe implements prometheus.Collector.
func (m *quorumMetrics) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{
		descIsLeader, descHasLeader, descTerm, descMembers, descCommitted, descOwnLag, descElections, descLeaderChanges, descSnapshots,
		descSnapshotBytes, descVoterLag, descVoterUp, descNodeGone, descClockOffset, descDifferences,
	} {
		ch <- d
	}
}

// Collect implements prometheus.Collector.
func (m *quorumMetrics) Collect(ch chan<- prometheus.Metric) {
	gauge := func(d *prometheus.Desc, v float64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, labels...)
	}
	count := func(d *prometheus.Desc, v uint64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.CounterValue, float64(v), labels...)
	}
	s := m.status()
	gauge(descIsLeader, oneIf(s.Role == quorum.Leader))
	gauge(descHasLeader, oneIf(s.HasLeader))
	gauge(descTerm, float64(s.Term))
	gauge(descMembers, float64(len(s.Voters)), "voter")
	gauge(descMembers, float64(len(s.Observers)), "observer")
	gauge(descCommitted, float64(s.Committed))
	gauge(descOwnLag, float64(s.Lag))
	count(descElections, s.Elections)
	count(descLeaderChanges, s.LeaderChanges)
	count(descSnapshots, s.SnapshotsSent, "sent")
	count(descSnapshots, s.SnapshotsInstalled, "installed")
	gauge(descSnapshotBytes, float64(s.SnapshotReceived), "received")
	gauge(descSnapshotBytes, float64(s.SnapshotSize), "total")
	if s.HasLeader { // without a leader, the list of members may be stale
		for node, broker := range goneNodes(s) {
			gauge(descNodeGone, 1, strconv.Itoa(int(node)), broker)
		}
	}

	d, _ := m.describe() // empty on a follower
	for _, v := range d.Voters {
		node := strconv.Itoa(int(v.Node))
		gauge(descVoterLag, float64(max(d.HighWatermark-max(v.End, 0), 0)), node)
		gauge(descVoterUp, oneIf(!v.Health.Stalled && !v.Health.IsFull() && (v.Node == d.Leader || time.Since(v.LastFetch) < maxVoterSilence)), node)
	}
	latest := map[int32]quorum.Progress{} // a node can be listed twice, with its old disk and its new one
	for _, p := range slices.Concat(d.Voters, d.Observers) {
		if !p.LastFetch.Before(latest[p.Node].LastFetch) {
			latest[p.Node] = p
		}
	}
	for _, p := range latest {
		node := strconv.Itoa(int(p.Node))
		gauge(descDifferences, float64(len(p.Health.Differences)), node)
		if p.Health.HasClock {
			gauge(descClockOffset, p.Health.ClockOffset.Seconds(), node)
		}
	}
}

// goneNodes maps each member of the quorum that is gone to the id of its broker, or to "" if that is unknown.
func goneNodes(s quorum.Status) map[int32]string {
	gone := map[int32]string{}
	for _, m := range slices.Concat(s.Observers, s.Voters) {
		if !m.IsGone {
			continue
		}
		gone[m.Node] = ""
		if broker := latestBrokerOf(m); broker >= 0 {
			gone[m.Node] = strconv.Itoa(int(broker))
		}
	}
	return gone
}

func oneIf(is bool) float64 {
	if is {
		return 1
	}
	return 0
}
