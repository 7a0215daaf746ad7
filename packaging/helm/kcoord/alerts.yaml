# Alert rules for Prometheus. See https://github.com/kcoord/kcoord/blob/main/docs/watch/monitor.md#metrics-and-alerts
# Clients choose the ids of groups. So no command contains one, and a summary hides the backticks and line breaks
# with which an id could pose as a command.
groups:
  - name: kcoord
    rules:
      - alert: KcoordDown
        expr: absent(kafka_coordinator_group_num_partitions)
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: No kcoord reports metrics.
          description: Check that kcoord runs and that its --http port can be reached. Without kcoord, consumers cannot commit offsets.

      - alert: KcoordQuarantine
        expr: kcoord_quarantined_groups + kcoord_quarantined_transactional_ids > 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "{{ $value }} groups or transactional ids on {{ $labels.instance }} have records that cannot be read."
          description: Their clients get errors. See `kcoord groups quarantined`, `kcoord txns quarantined`, and https://github.com/kcoord/kcoord/blob/main/docs/operate/troubleshoot.md#a-name-is-in-quarantine

      - alert: KcoordPanics
        expr: increase(kcoord_recovered_panics_total[15m]) > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "A bug in kcoord has ended connections or calls on {{ $labels.instance }}."
          description: Search its log for "recovered from a panic", and report that line. A client that repeats its request may be stuck.

      - alert: KcoordMarkersNotWritten
        expr: kcoord_transactions_marker_wait_seconds > 60
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "A transaction on {{ $labels.instance }} ended {{ $value | humanizeDuration }} ago, and its markers are not all written."
          description: read_committed consumers of its partitions wait. `kcoord status` names a partition and the reason. `kcoord txns list --state PrepareCommit,PrepareAbort` lists the transactions.

      - alert: KcoordTransactionsInDoubt
        expr: kcoord_needs_attention{kind="in-doubt"} > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "kcoord has transactions in doubt on {{ $labels.instance }}."
          description: read_committed consumers of their partitions wait until you end them. `kcoord txns in-doubt` lists them and the commands. See https://github.com/kcoord/kcoord/blob/main/docs/operate/backup.md#end-the-transactions-in-doubt

      - alert: KcoordGroupBypassed
        expr: kcoord_mirror_bypassed_groups > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $value }} groups of {{ $labels.instance }} are also used directly at the broker."
          description: Records may be processed twice, and these groups are not mirrored. `kcoord groups list` marks them and says what to do. Point their clients at kcoord.

      - alert: KcoordClientPathBroken
        expr: kcoord_needs_attention{kind="client-path",severe="true"} > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} finds that clients cannot reach kcoord, or that they bypass it."
          description: Commits may fail or miss kcoord. `kcoord status` names the address. See https://github.com/kcoord/kcoord/blob/main/docs/operate/troubleshoot.md#clients-cannot-reach-kcoord

      - alert: KcoordCheckFails
        expr: kcoord_needs_attention{kind=~"store|broker-settings|verification|right"} > 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "A check of the kind {{ $labels.kind }} fails on {{ $labels.instance }}."
          description: A setting, a file or a right is not as kcoord needs it. `kcoord status` names it, and says what to do.

      - alert: KcoordReplicasWithoutSidecar
        expr: kcoord_missing_sidecar{has_internal_replica="true", reason!="gone"} > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "Broker {{ $labels.broker }} has a replica of __consumer_offsets or __transaction_state, but no sidecar."
          description: Such a broker can become the coordinator, with older offsets and without kcoord's transactions. `kcoord status` gives the reason, and `kcoord check` the remedy. See https://github.com/kcoord/kcoord/blob/main/docs/coordinator/sidecar.md#sidecars-on-new-brokers

      - alert: KcoordBrokerWithoutSidecar
        expr: kcoord_missing_sidecar{has_internal_replica="false", reason!="gone"} > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Broker {{ $labels.broker }} has no sidecar."
          description: Its clients bypass kcoord, and nothing verifies their transactional writes. Give it a sidecar before it gets partitions. `kcoord status` gives the reason. See https://github.com/kcoord/kcoord/blob/main/docs/operate/brokers.md

      - alert: KcoordClusterFeatureTooLow
        expr: kcoord_cluster_feature_too_low > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The cluster is at {{ $labels.feature }}=0, but {{ $value }} groups or transactional ids of kcoord need that feature."
          description: kcoord still serves them, but the brokers could not take them over. Raise the feature. `kcoord downgrade status` prints the names and the command. See https://github.com/kcoord/kcoord/blob/main/docs/operate/upgrade-kafka.md#if-a-downgrade-bypasses-kcoord

      - alert: KcoordMirrorOld
        expr: kcoord_mirror_age_seconds > 60 unless kcoord_mirror_stalled_seconds < 60
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Offsets of {{ $labels.instance }} have not reached the broker for {{ $value | humanizeDuration }}."
          description: Tools at the broker show false lag, and losing kcoord would repeat more records. `kcoord groups list` shows the mirror's errors. If there are none, check the broker's load and quotas, and kcoord's CPU.

      - alert: KcoordMoveStuck
        expr: kcoord_moves_age_seconds > 120
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "A move on {{ $labels.instance }} began {{ $value | humanizeDuration }} ago, and has not finished."
          description: Its clients may be waiting. `kcoord groups list` and `kcoord txns list` show the move, and the log of kcoord has the cause. Check the brokers.

      - alert: KcoordGroupLags # adapt the number of records to your topics
        expr: sum by (instance, consumergroup) (kafka_consumergroup_lag_sum) > 10000 unless on (instance, consumergroup) kcoord_group_lag_seconds < kcoord_group_late_after_seconds
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "Group {{ $labels.consumergroup | reReplaceAll `[\\x60[:cntrl:]]` `?` }} has had a high lag for 15 minutes, and is {{ $value | humanize }} records behind."
          description: "`kcoord groups describe GROUP` shows the partitions that lag, their members, and open transactions that block them."

      - alert: KcoordGroupIsLate # adapt the seconds; lag.rules gives single groups more time
        expr: kcoord_group_lag_seconds > 900 unless kcoord_group_lag_seconds < kcoord_group_late_after_seconds
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "A record has waited {{ $value | humanizeDuration }} for group {{ $labels.consumergroup | reReplaceAll `[\\x60[:cntrl:]]` `?` }}."
          description: "`kcoord groups describe GROUP` shows the late partitions and their members. `kcoord offsets history GROUP` shows whether the offsets were reset."

      - alert: KcoordGroupLostRecords
        expr: kcoord_group_lost_records > 0
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "{{ $value | humanize }} records of topic {{ $labels.topic }} were deleted before group {{ $labels.consumergroup | reReplaceAll `[\\x60[:cntrl:]]` `?` }} committed them."
          description: "`kcoord groups describe GROUP` shows the partitions. Raise the topic's retention, and start or speed up the consumers. If nobody needs the group, delete it."

      - alert: KcoordGroupIsNotConsuming
        expr: max without (kind) (kcoord_group_findings{kind=~"stuck|no-members"}) == 1
        for: 10m
        labels:
          severity: critical
        annotations:
          summary: "Records wait for group {{ $labels.consumergroup | reReplaceAll `[\\x60[:cntrl:]]` `?` }}, and nobody reads them."
          description: "`kcoord groups describe GROUP` names the cause, when it began, and the next command."

      - alert: KcoordGroupCommitsRefused
        expr: kcoord_group_findings{kind="commits-refused"} == 1
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "kcoord refuses the transactional commits of group {{ $labels.consumergroup | reReplaceAll `[\\x60[:cntrl:]]` `?` }}."
          description: "`kcoord groups describe GROUP` names the client and the cause. If the group needs a cure, its consumers may wait for their offsets: stop the refused application, and run `kcoord groups cure GROUP`."

      - alert: KcoordGroupAccident # one for each group, or one for more than ten; the counter stands in with metrics.group.lag=off
        expr: >-
          count without (consumergroup) (kcoord_group_findings{kind=~"reset|deleted|expired|went-past-.*"}) > 10
          or ignoring (consumergroup) kcoord_group_findings{kind=~"reset|deleted|expired|went-past-.*"}
          or increase(kcoord_group_accidents_total[15m]) > 0 unless ignoring (kind) count_over_time(kcoord_lag_complete[20m])
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "{{ with $labels.consumergroup }}Group {{ . | reReplaceAll `[\\x60[:cntrl:]]` `?` }} has{{ else }}Groups on {{ $labels.instance }} have{{ end }} a finding of the kind {{ $labels.kind }}."
          description: "`kcoord status` shows the change, and the command that undoes it. If you accept the change, run `kcoord groups dismiss GROUP`."

      - alert: KcoordWatchIncomplete
        expr: kcoord_watch_complete == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} does not know the current offsets of all groups of the broker, so their lag and history may have gaps."
          description: "`kcoord groups list` names the cause: a broker that does not answer, a missing right, a full disk, or the first read of a large __consumer_offsets."

      - alert: KcoordGroupBeyondEnd
        expr: kcoord_group_lag_unknown_partitions{reason="beyond_end"} > 0
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "Group {{ $labels.consumergroup | reReplaceAll `[\\x60[:cntrl:]]` `?` }} has an offset beyond the end of the log in {{ $value }} partitions."
          description: "Its consumers will skip records or be reset. `kcoord groups describe GROUP` shows these partitions with a negative lag, and `kcoord offsets reset` corrects them."

      - alert: KcoordGroupDoesNotCommit # waits for a group's time in lag.rules, up to a day; ignore groups that never commit there
        expr: >-
          kcoord_group_lag_unknown_partitions{reason="no_commit"} > 0 unless ignoring (reason)
          60 * count_over_time(kcoord_group_lag_unknown_partitions{reason="no_commit"}[25h:1m])
          < ignoring (reason) clamp_max(kcoord_group_late_after_seconds, 86400)
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "Group {{ $labels.consumergroup | reReplaceAll `[\\x60[:cntrl:]]` `?` }} has no committed offset in {{ $value }} partitions with records, so its lag is unknown."
          description: "A consumer may be stuck at its first record, or nobody reads these partitions. `kcoord groups describe GROUP` shows the partitions and their members."

      - alert: KcoordLagIncomplete # unless the two alerts above cover all causes
        expr: kcoord_lag_unread_shards > 0 or kcoord_lag_complete == 0 unless on (instance) (kcoord_group_lag_unknown_partitions unless on (instance) kcoord_group_lag_unknown_partitions{reason!~"no_commit|no_ack|beyond_end"})
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} does not know the lag of all groups, so KcoordGroupLags and KcoordGroupIsLate may miss some."
          description: "`kcoord groups list` names the cause: a broker that does not answer, a topic that kcoord may not describe, offsets that cannot be read, or records of an unknown age."

      - alert: KcoordGroupKeepsRebalancing
        expr: sum by (instance) (kafka_coordinator_group_groups{state=~"PreparingRebalance|CompletingRebalance|Assigning|Reconciling"}) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value }} groups on {{ $labels.instance }} are rebalancing. For 15 minutes, each check has found at least one."
          description: The log of kcoord has the cause of each rebalance. `kcoord groups list --state PreparingRebalance,CompletingRebalance,Assigning,Reconciling` lists the groups.

      - alert: KcoordRebalanceStuck
        expr: kcoord_group_revocation_wait_seconds > 60
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "A consumer group on {{ $labels.instance }} has waited {{ $value | humanizeDuration }} for a member to revoke partitions."
          description: Their new owner cannot read them yet. `kcoord groups list --state Reconciling` lists the groups, and `kcoord groups describe GROUP` names the member.

      - alert: KcoordMembersLost
        expr: increase(kcoord_group_evicted_members_total[15m]) > 10
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value | humanize }} members on {{ $labels.instance }} were removed in 15 minutes, because they were silent or late."
          description: Their consumers have crashed, have lost the network, or were paused for too long. The log of kcoord has the cause of each rebalance.

      - alert: KcoordDiskSlow
        expr: histogram_quantile(0.99, sum by (instance, le) (rate(kafka_coordinator_group_append_time_seconds_bucket[5m]))) > 0.5
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Commits on {{ $labels.instance }} wait up to {{ $value | humanizeDuration }} for the disk."
          description: Check the load and the latency of the disk with the data folder.

      - alert: KcoordDiskFillsUp
        expr: kcoord_disk_free_bytes and kcoord_disk_low == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The disk of {{ $labels.instance }} has only {{ $value | humanize1024 }}B left for commits."
          description: Free some space on the disk with the data folder, or enlarge it. See https://github.com/kcoord/kcoord/blob/main/docs/operate/full-disk.md

      - alert: KcoordDiskFull
        expr: kcoord_disk_full == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "The disk of {{ $labels.instance }} is full."
          description: A single kcoord refuses commits, and a quorum has one voter fewer. Free some space, or delete groups. See https://github.com/kcoord/kcoord/blob/main/docs/operate/full-disk.md

      - alert: KcoordDiskStalled
        expr: kcoord_disk_wait_seconds > 10 unless kcoord_disk_full == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "A write on {{ $labels.instance }} has not finished for {{ $value | humanizeDuration }}."
          description: Check the disk with the data folder. A single kcoord cannot commit, and a quorum has one voter fewer.

      - alert: KcoordConnectionsRefused
        expr: increase(kafka_server_socketserver_connections_refused_total[5m]) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} refuses connections because of a connection limit."
          description: Raise max.connections, max.connections.per.ip or the limit of open files, or find the client that opens so many connections.

      - alert: KcoordCertificateExpires # adapt the days if your certificates are renewed later than that
        expr: kcoord_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "A certificate in {{ $labels.store }} of {{ $labels.instance }} has less than 14 days left, or has expired."
          description: Renew it, or connections will fail. kcoord needs no restart. `kcoord check` names the certificate and its date. See https://github.com/kcoord/kcoord/blob/main/docs/operate/security.md#certificates

      - alert: KcoordQuorumNoLeader
        expr: kcoord_quorum_has_leader == 0
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} has no leader. If all nodes report this, a majority is missing, and groups and transactions have stopped."
          description: Start the voters that are down, and check the network between their quorum ports.

      - alert: KcoordQuorumNodeGone
        expr: max without (instance, pod) (kcoord_quorum_node_gone) == 1
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "Node {{ $labels.node }}{{ with $labels.broker }}, the sidecar of broker {{ . }},{{ end }} does not answer the leader."
          description: "Start or replace the node. If it is retired, run `kcoord quorum remove {{ $labels.node }}`."

      - alert: KcoordQuorumVoterDown
        expr: kcoord_quorum_voter_up == 0 unless ignoring (broker) kcoord_quorum_node_gone
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "Voter {{ $labels.node }} has a stalled or full disk, or does not answer the leader, {{ $labels.instance }}."
          description: Start or replace the voter before another one fails. `kcoord quorum describe` shows all voters.

      - alert: KcoordQuorumVoterLags
        expr: kcoord_quorum_voter_lag_entries > 10000
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Voter {{ $labels.node }} is {{ $value | humanize }} entries behind the leader."
          description: Check the voter's disk and network. If another voter fails, commits wait until this one has caught up.

      - alert: KcoordQuorumElections
        expr: increase(kcoord_quorum_leader_changes_total[15m]) > 5
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has seen {{ $value | humanize }} new leaders in 15 minutes."
          description: Look for overloaded machines, slow disks and lost packets, or raise quorum.fetch.timeout.ms.

      - alert: KcoordQuorumClocksDiffer
        expr: abs(kcoord_quorum_clock_offset_seconds) > 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The clocks of node {{ $labels.node }} and of the leader differ by {{ $value | humanizeDuration }}."
          description: Synchronize the clocks. After an election, transactions and offsets would expire too early or too late.

      - alert: KcoordQuorumSettingsDiffer
        expr: kcoord_quorum_differing_settings > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Node {{ $labels.node }} has other settings than the leader."
          description: "`kcoord quorum describe` shows the values. Make them equal, because each leader applies its own settings."
