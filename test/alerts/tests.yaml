# Tests of docs/alerts.yaml: promtool test rules test/alerts/tests.yaml
# Each instance is named after the alert for its fault.
rule_files: [../../docs/alerts.yaml]
evaluation_interval: 15s
tests:
  # A lasting fault fires its alert, and no other one.
  - interval: 30s
    input_series:
      - {series: 'kcoord_quarantined_groups{instance="Quarantine"}', values: 1+0x60}
      - {series: 'kcoord_quarantined_transactional_ids{instance="Quarantine"}', values: 0+0x60}
      - {series: 'kcoord_recovered_panics_total{instance="Panics"}', values: 0+1x60}
      - {series: 'kcoord_transactions_marker_wait_seconds{instance="MarkersNotWritten"}', values: 300+0x60}
      - {series: 'kcoord_mirror_bypassed_groups{instance="GroupBypassed"}', values: 1+0x60}
      - {series: 'kcoord_needs_attention{instance="ClientPathBroken",kind="client-path",severe="true"}', values: 1+0x60}
      - {series: 'kcoord_needs_attention{instance="CheckFails",kind="store",severe="true"}', values: 1+0x60}
      - {series: 'kcoord_needs_attention{instance="TransactionsInDoubt",kind="in-doubt",severe="true"}', values: 1+0x60}
      - {series: 'kcoord_missing_sidecar{instance="ReplicasWithoutSidecar",broker="4",reason="absent",has_internal_replica="true"}', values: 1+0x60}
      - {series: 'kcoord_missing_sidecar{instance="BrokerWithoutSidecar",broker="4",reason="absent",has_internal_replica="false"}', values: 1+0x60}
      - {series: 'kcoord_missing_sidecar{instance="the node has its own alert",broker="4",reason="gone",has_internal_replica="true"}', values: 1+0x60}
      - {series: 'kcoord_cluster_feature_too_low{instance="ClusterFeatureTooLow",feature="group.version"}', values: 1+0x60}
      - {series: 'kcoord_mirror_age_seconds{instance="MirrorOld"}', values: 300+0x60}
      - {series: 'kcoord_mirror_stalled_seconds{instance="MirrorOld"}', values: 100+0x60}
      - {series: 'kcoord_mirror_age_seconds{instance="large and healthy"}', values: 400+0x60}
      - {series: 'kcoord_mirror_stalled_seconds{instance="large and healthy"}', values: 0+0x60}
      - {series: 'kcoord_moves_age_seconds{instance="MoveStuck"}', values: 300+0x60}
      - {series: 'kafka_consumergroup_lag_sum{instance="GroupLags",consumergroup="g",topic="t"}', values: 20000+0x60}
      - {series: 'kcoord_group_lag_seconds{instance="GroupIsLate",consumergroup="g"}', values: 1200+0x60}
      - {series: 'kcoord_group_lost_records{instance="GroupLostRecords",consumergroup="g",topic="t"}', values: 990+0x60}
      - {series: 'kcoord_group_lag_unknown_partitions{instance="GroupDoesNotCommit",consumergroup="g",reason="no_commit"}', values: 1+0x60}
      - {series: 'kcoord_lag_complete{instance="GroupDoesNotCommit"}', values: 0+0x60}
      - {series: 'kcoord_group_lag_unknown_partitions{instance="GroupBeyondEnd",consumergroup="g",reason="beyond_end"}', values: 1+0x60}
      - {series: 'kcoord_lag_complete{instance="GroupBeyondEnd"}', values: 0+0x60}
      - {series: 'kcoord_lag_complete{instance="LagIncomplete"}', values: 0+0x60}
      - {series: 'kcoord_group_findings{instance="GroupIsNotConsuming",consumergroup="g",kind="stuck"}', values: 1+0x60}
      - {series: 'kcoord_group_findings{instance="GroupIsNotConsuming",consumergroup="h",kind="no-members"}', values: 1+0x60}
      - {series: 'kcoord_group_findings{instance="GroupIsNotConsuming",consumergroup="i",kind="abandoned"}', values: 1+0x60}
      - {series: 'kcoord_group_findings{instance="GroupCommitsRefused",consumergroup="g",kind="commits-refused"}', values: 1+0x60}
      - {series: 'kcoord_group_accidents_total{instance="GroupAccident",kind="deleted"}', values: 0+1x60}
      - {series: 'kcoord_watch_complete{instance="WatchIncomplete"}', values: 0+0x60}
      - {series: 'kafka_coordinator_group_groups{instance="GroupKeepsRebalancing",protocol="classic",state="PreparingRebalance"}', values: 9+0x60}
      - {series: 'kcoord_group_revocation_wait_seconds{instance="RebalanceStuck"}', values: 300+0x60}
      - {series: 'kcoord_group_evicted_members_total{instance="MembersLost"}', values: 0+1x60}
      - {series: 'kafka_coordinator_group_append_time_seconds_bucket{instance="DiskSlow",le="0.5"}', values: 0+0x60}
      - {series: 'kafka_coordinator_group_append_time_seconds_bucket{instance="DiskSlow",le="1"}', values: 0+9x60}
      - {series: 'kafka_coordinator_group_append_time_seconds_bucket{instance="DiskSlow",le="+Inf"}', values: 0+9x60}
      - {series: 'kcoord_disk_low{instance="DiskFillsUp"}', values: 1+0x60}
      - {series: 'kcoord_disk_free_bytes{instance="DiskFillsUp"}', values: 1000+0x60}
      - {series: 'kcoord_disk_full{instance="DiskFull"}', values: 1+0x60}
      - {series: 'kcoord_disk_wait_seconds{instance="DiskFull"}', values: 30+0x60}
      - {series: 'kcoord_disk_wait_seconds{instance="DiskStalled"}', values: 30+0x60}
      - {series: 'kcoord_disk_full{instance="DiskStalled"}', values: 0+0x60}
      - {series: 'kafka_server_socketserver_connections_refused_total{instance="ConnectionsRefused"}', values: 0+1x60}
      - {series: 'kcoord_certificate_expiry_timestamp_seconds{instance="CertificateExpires",store="ssl.keystore"}', values: 1123200+0x60}
      - {series: 'kcoord_certificate_expiry_timestamp_seconds{instance="CertificateExpired",store="ssl.keystore"}', values: 60+0x60}
      - {series: 'kcoord_certificate_expiry_timestamp_seconds{instance="15 days are left",store="ssl.keystore"}', values: 1296000+0x60}
      - {series: 'kcoord_quorum_has_leader{instance="QuorumNoLeader"}', values: 0+0x60}
      - {series: 'kcoord_quorum_voter_up{instance="QuorumVoterDown",node="2"}', values: 0+0x60}
      - {series: 'kcoord_quorum_voter_up{instance="QuorumNodeGone",pod="a",node="3"}', values: 0+0x60}
      - {series: 'kcoord_quorum_node_gone{instance="QuorumNodeGone",pod="a",node="3",broker="3"}', values: 1+0x60}
      - {series: 'kcoord_quorum_node_gone{instance="QuorumNodeGoneFollower",pod="b",node="3",broker="3"}', values: 1+0x60}
      - {series: 'kcoord_quorum_voter_lag_entries{instance="QuorumVoterLags",node="2"}', values: 20000+0x60}
      - {series: 'kcoord_quorum_leader_changes_total{instance="QuorumElections"}', values: 0+1x60}
      - {series: 'kcoord_quorum_clock_offset_seconds{instance="QuorumClocksDiffer",node="2"}', values: -5+0x60}
      - {series: 'kcoord_quorum_differing_settings{instance="QuorumSettingsDiffer",node="2"}', values: 1+0x60}
      - {series: 'kcoord_lag_complete{instance="TwoCauses"}', values: 0+0x60}
      - {series: 'kcoord_group_lag_unknown_partitions{instance="TwoCauses",consumergroup="g",reason="no_commit"}', values: 1+0x60}
      - {series: 'kcoord_group_lag_unknown_partitions{instance="TwoCauses",consumergroup="g",reason="no_age"}', values: 1+0x60}
      - {series: 'kcoord_lag_complete{instance="UnreadShard"}', values: 0+0x60}
      - {series: 'kcoord_lag_unread_shards{instance="UnreadShard"}', values: 1+0x60}
      - {series: 'kcoord_group_lag_unknown_partitions{instance="UnreadShard",consumergroup="g",reason="no_commit"}', values: 1+0x60}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="KcoordDown"}', value: 1}
          - {labels: '{alertname="KcoordQuarantine",instance="Quarantine"}', value: 1}
          - {labels: '{alertname="KcoordPanics",instance="Panics"}', value: 1}
          - {labels: '{alertname="KcoordMarkersNotWritten",instance="MarkersNotWritten"}', value: 1}
          - {labels: '{alertname="KcoordGroupBypassed",instance="GroupBypassed"}', value: 1}
          - {labels: '{alertname="KcoordClientPathBroken",instance="ClientPathBroken"}', value: 1}
          - {labels: '{alertname="KcoordCheckFails",instance="CheckFails"}', value: 1}
          - {labels: '{alertname="KcoordTransactionsInDoubt",instance="TransactionsInDoubt"}', value: 1}
          - {labels: '{alertname="KcoordReplicasWithoutSidecar",instance="ReplicasWithoutSidecar"}', value: 1}
          - {labels: '{alertname="KcoordBrokerWithoutSidecar",instance="BrokerWithoutSidecar"}', value: 1}
          - {labels: '{alertname="KcoordClusterFeatureTooLow",instance="ClusterFeatureTooLow"}', value: 1}
          - {labels: '{alertname="KcoordMirrorOld",instance="MirrorOld"}', value: 1}
          - {labels: '{alertname="KcoordMoveStuck",instance="MoveStuck"}', value: 1}
          - {labels: '{alertname="KcoordGroupLags",instance="GroupLags"}', value: 1}
          - {labels: '{alertname="KcoordGroupIsLate",instance="GroupIsLate"}', value: 1}
          - {labels: '{alertname="KcoordGroupLostRecords",instance="GroupLostRecords"}', value: 1}
          - {labels: '{alertname="KcoordGroupDoesNotCommit",instance="GroupDoesNotCommit"}', value: 1}
          - {labels: '{alertname="KcoordGroupBeyondEnd",instance="GroupBeyondEnd"}', value: 1}
          - {labels: '{alertname="KcoordLagIncomplete",instance="LagIncomplete"}', value: 1}
          - {labels: '{alertname="KcoordGroupIsNotConsuming",instance="GroupIsNotConsuming"}', value: 2}
          - {labels: '{alertname="KcoordGroupCommitsRefused",instance="GroupCommitsRefused"}', value: 1}
          - {labels: '{alertname="KcoordGroupAccident",instance="GroupAccident"}', value: 1}
          - {labels: '{alertname="KcoordWatchIncomplete",instance="WatchIncomplete"}', value: 1}
          - {labels: '{alertname="KcoordGroupKeepsRebalancing",instance="GroupKeepsRebalancing"}', value: 1}
          - {labels: '{alertname="KcoordRebalanceStuck",instance="RebalanceStuck"}', value: 1}
          - {labels: '{alertname="KcoordMembersLost",instance="MembersLost"}', value: 1}
          - {labels: '{alertname="KcoordDiskSlow",instance="DiskSlow"}', value: 1}
          - {labels: '{alertname="KcoordDiskFillsUp",instance="DiskFillsUp"}', value: 1}
          - {labels: '{alertname="KcoordDiskFull",instance="DiskFull"}', value: 1}
          - {labels: '{alertname="KcoordDiskStalled",instance="DiskStalled"}', value: 1}
          - {labels: '{alertname="KcoordConnectionsRefused",instance="ConnectionsRefused"}', value: 1}
          - {labels: '{alertname="KcoordCertificateExpires",instance="CertificateExpires"}', value: 1}
          - {labels: '{alertname="KcoordCertificateExpires",instance="CertificateExpired"}', value: 1}
          - {labels: '{alertname="KcoordQuorumNoLeader",instance="QuorumNoLeader"}', value: 1}
          - {labels: '{alertname="KcoordQuorumNodeGone"}', value: 1}
          - {labels: '{alertname="KcoordQuorumVoterDown",instance="QuorumVoterDown"}', value: 1}
          - {labels: '{alertname="KcoordQuorumVoterLags",instance="QuorumVoterLags"}', value: 1}
          - {labels: '{alertname="KcoordQuorumElections",instance="QuorumElections"}', value: 1}
          - {labels: '{alertname="KcoordQuorumClocksDiffer",instance="QuorumClocksDiffer"}', value: 1}
          - {labels: '{alertname="KcoordQuorumSettingsDiffer",instance="QuorumSettingsDiffer"}', value: 1}
          - {labels: '{alertname="KcoordGroupDoesNotCommit",instance="TwoCauses"}', value: 1}
          - {labels: '{alertname="KcoordLagIncomplete",instance="TwoCauses"}', value: 1}
          - {labels: '{alertname="KcoordGroupDoesNotCommit",instance="UnreadShard"}', value: 1}
          - {labels: '{alertname="KcoordLagIncomplete",instance="UnreadShard"}', value: 1}

  # After a failover, the first sample of the new leader is bad. No alert ever fires.
  - interval: 30s
    input_series:
      - {series: 'kafka_coordinator_group_num_partitions{instance="old"}', values: 50+0x8 stale}
      - {series: 'kafka_coordinator_group_num_partitions{instance="new"}', values: _x10 50+0x50}
      - {series: 'kcoord_quarantined_groups{instance="Quarantine"}', values: _x10 1 0+0x49}
      - {series: 'kcoord_quarantined_transactional_ids{instance="Quarantine"}', values: _x10 0 0+0x49}
      - {series: 'kcoord_recovered_panics_total{instance="Panics"}', values: _x10 50+0x50}
      - {series: 'kcoord_group_accidents_total{instance="GroupAccident",kind="deleted"}', values: _x10 50+0x50}
      - {series: 'kcoord_transactions_marker_wait_seconds{instance="MarkersNotWritten"}', values: _x10 300 0+0x49}
      - {series: 'kcoord_mirror_bypassed_groups{instance="GroupBypassed"}', values: _x10 1 0+0x49}
      - {series: 'kcoord_needs_attention{instance="ClientPathBroken",kind="client-path",severe="true"}', values: _x10 1 0+0x49}
      - {series: 'kcoord_needs_attention{instance="CheckFails",kind="store",severe="true"}', values: _x10 1 0+0x49}
      - {series: 'kcoord_needs_attention{instance="TransactionsInDoubt",kind="in-doubt",severe="true"}', values: _x10 1 0+0x49}
      - {series: 'kcoord_missing_sidecar{instance="ReplicasWithoutSidecar",broker="4",reason="absent",has_internal_replica="true"}', values: _x10 1 0+0x49}
      - {series: 'kcoord_missing_sidecar{instance="BrokerWithoutSidecar",broker="4",reason="absent",has_internal_replica="false"}', values: _x10 1 0+0x49}
      - {series: 'kcoord_missing_sidecar{instance="the node has its own alert",broker="4",reason="gone",has_internal_replica="true"}', values: _x10 1 0+0x49}
      - {series: 'kcoord_cluster_feature_too_low{instance="ClusterFeatureTooLow",feature="group.version"}', values: _x10 1 0+0x49}
      - {series: 'kcoord_mirror_age_seconds{instance="MirrorOld"}', values: _x10 300 0+0x49}
      - {series: 'kcoord_moves_age_seconds{instance="MoveStuck"}', values: _x10 300 0+0x49}
      - {series: 'kafka_consumergroup_lag_sum{instance="GroupLags",consumergroup="g",topic="t"}', values: _x10 20000 0+0x49}
      - {series: 'kcoord_group_lag_seconds{instance="GroupIsLate",consumergroup="g"}', values: _x10 1200 0+0x49}
      - {series: 'kcoord_group_lost_records{instance="GroupLostRecords",consumergroup="g",topic="t"}', values: _x10 990 stale}
      - {series: 'kcoord_group_lag_unknown_partitions{instance="GroupDoesNotCommit",consumergroup="g",reason="no_commit"}', values: _x10 1 stale}
      - {series: 'kcoord_lag_complete{instance="GroupDoesNotCommit"}', values: _x10 0 1+0x49}
      - {series: 'kcoord_group_lag_unknown_partitions{instance="GroupBeyondEnd",consumergroup="g",reason="beyond_end"}', values: _x10 1 stale}
      - {series: 'kcoord_lag_complete{instance="LagIncomplete"}', values: _x10 0 1+0x49}
      - {series: 'kcoord_lag_unread_shards{instance="LagIncomplete"}', values: _x10 1 0+0x49}
      - {series: 'kcoord_group_findings{instance="GroupIsNotConsuming",consumergroup="g",kind="stuck"}', values: _x10 1 stale}
      - {series: 'kcoord_group_findings{instance="GroupCommitsRefused",consumergroup="g",kind="commits-refused"}', values: _x10 1 stale}
      - {series: 'kcoord_watch_complete{instance="WatchIncomplete"}', values: _x10 0 1+0x49}
      - {series: 'kafka_coordinator_group_groups{instance="GroupKeepsRebalancing",protocol="classic",state="PreparingRebalance"}', values: _x10 9 0+0x49}
      - {series: 'kcoord_group_revocation_wait_seconds{instance="RebalanceStuck"}', values: _x10 300 0+0x49}
      - {series: 'kcoord_group_evicted_members_total{instance="MembersLost"}', values: _x10 50+0x50}
      - {series: 'kafka_coordinator_group_append_time_seconds_bucket{instance="DiskSlow",le="0.5"}', values: _x10 0+0x50}
      - {series: 'kafka_coordinator_group_append_time_seconds_bucket{instance="DiskSlow",le="1"}', values: _x10 0 9+0x49}
      - {series: 'kafka_coordinator_group_append_time_seconds_bucket{instance="DiskSlow",le="+Inf"}', values: _x10 0 9+0x49}
      - {series: 'kcoord_disk_low{instance="DiskFillsUp"}', values: _x10 1 0+0x49}
      - {series: 'kcoord_disk_free_bytes{instance="DiskFillsUp"}', values: _x10 1000 1000+0x49}
      - {series: 'kcoord_disk_full{instance="DiskFull"}', values: _x10 1 0+0x49}
      - {series: 'kcoord_disk_wait_seconds{instance="DiskFull"}', values: _x10 30 0+0x49}
      - {series: 'kcoord_disk_wait_seconds{instance="DiskStalled"}', values: _x10 30 0+0x49}
      - {series: 'kcoord_disk_full{instance="DiskStalled"}', values: _x10 0 0+0x49}
      - {series: 'kafka_server_socketserver_connections_refused_total{instance="ConnectionsRefused"}', values: 0+0x10 50+0x49}
      - {series: 'kcoord_quorum_has_leader{instance="QuorumNoLeader"}', values: _x10 0 1+0x49}
      - {series: 'kcoord_quorum_voter_up{instance="QuorumVoterDown",node="2"}', values: _x10 0 1+0x49}
      - {series: 'kcoord_quorum_node_gone{instance="QuorumNodeGone",node="3",broker="3"}', values: _x10 1 stale}
      - {series: 'kcoord_quorum_voter_lag_entries{instance="QuorumVoterLags",node="2"}', values: _x10 20000 0+0x49}
      - {series: 'kcoord_certificate_expiry_timestamp_seconds{instance="CertificateExpires",store="ssl.keystore"}', values: _x10 60 9999999+0x49}
      - {series: 'kcoord_quorum_leader_changes_total{instance="QuorumElections"}', values: 1+0x10 2+0x49}
      - {series: 'kcoord_quorum_clock_offset_seconds{instance="QuorumClocksDiffer",node="2"}', values: _x10 -5 0+0x49}
      - {series: 'kcoord_quorum_differing_settings{instance="QuorumSettingsDiffer",node="2"}', values: _x10 1 0+0x49}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertstate="firing"}[30m])
        eval_time: 30m
        exp_samples: []

  # An accident names its group, and ends with its undo. Many groups share one alert.
  - interval: 1m
    input_series:
      - {series: 'kcoord_lag_complete{instance="a"}', values: 1x4 stale} # then another node leads
      - {series: 'kcoord_group_accidents_total{instance="a",kind="reset"}', values: 0 1x9}
      - {series: 'kcoord_group_findings{instance="a",consumergroup="g",kind="reset"}', values: _ 1x4 stale}
      - {series: 'kcoord_group_findings{instance="a",consumergroup="1",kind="deleted"}', values: 1x10}
      - {series: 'kcoord_group_findings{instance="a",consumergroup="2",kind="deleted"}', values: 1x10}
      - {series: 'kcoord_group_findings{instance="a",consumergroup="3",kind="deleted"}', values: 1x10}
      - {series: 'kcoord_group_findings{instance="a",consumergroup="4",kind="deleted"}', values: 1x10}
      - {series: 'kcoord_group_findings{instance="a",consumergroup="5",kind="deleted"}', values: 1x10}
      - {series: 'kcoord_group_findings{instance="a",consumergroup="6",kind="deleted"}', values: 1x10}
      - {series: 'kcoord_group_findings{instance="a",consumergroup="7",kind="deleted"}', values: 1x10}
      - {series: 'kcoord_group_findings{instance="a",consumergroup="8",kind="deleted"}', values: 1x10}
      - {series: 'kcoord_group_findings{instance="a",consumergroup="9",kind="deleted"}', values: 1x10}
      - {series: 'kcoord_group_findings{instance="a",consumergroup="10",kind="deleted"}', values: 1x10}
      - {series: 'kcoord_group_findings{instance="a",consumergroup="11",kind="deleted"}', values: 1x10}
    promql_expr_test:
      - expr: count by (consumergroup, kind) (ALERTS{alertname="KcoordGroupAccident",alertstate="firing"})
        eval_time: 4m
        exp_samples: [{labels: '{consumergroup="g",kind="reset"}', value: 1}, {labels: '{kind="deleted"}', value: 1}]
      - expr: ALERTS{alertname="KcoordGroupAccident",kind="reset"}
        eval_time: 7m
        exp_samples: []

  # A consumer in a crash loop alternates between two findings.
  - interval: 1m
    input_series:
      - {series: 'kcoord_group_findings{instance="a",consumergroup="g",kind="stuck"}', values: 1x3 stale _x2 1x3 stale}
      - {series: 'kcoord_group_findings{instance="a",consumergroup="g",kind="no-members"}', values: _x4 1x2 stale _x3 1x3}
    promql_expr_test:
      - expr: count(ALERTS{alertname="KcoordGroupIsNotConsuming",alertstate="firing"})
        eval_time: 12m
        exp_samples: [{labels: '{}', value: 1}]

  # A group with its own time fires no alert before that time has passed.
  - interval: 1m
    input_series:
      - {series: 'kcoord_group_late_after_seconds{instance="a",consumergroup="g"}', values: 3600x80}
      - {series: 'kcoord_group_lag_seconds{instance="a",consumergroup="g"}', values: 0+60x80}
      - {series: 'kafka_consumergroup_lag_sum{instance="a",consumergroup="g",topic="t"}', values: 20000x80}
      - {series: 'kcoord_group_lag_unknown_partitions{instance="a",consumergroup="g",reason="no_commit"}', values: 1x80}
    promql_expr_test:
      - expr: count_over_time(ALERTS{consumergroup="g",alertstate="firing"}[1h])
        eval_time: 1h
        exp_samples: []
      - expr: count(ALERTS{consumergroup="g",alertstate="firing"})
        eval_time: 80m
        exp_samples: [{labels: '{}', value: 3}]
