# Prometheus alerts. Each node reports its own view of the cluster, so the rules use the worst one.
#
# The job must have "quorate" in its name: see prometheus.yaml.
groups:
  - name: quorate
    rules:
      - alert: QuorateTargetDown
        expr: up{job=~".*quorate.*"} == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is not responding to Prometheus"
          action: "Start the node, or check why it stopped: `journalctl -u quorate-node`. If the cluster requires authentication, Prometheus must log in with the `monitor` permission."

      # Deleted pods are no longer targets, so no other rule can fire for them. If another cluster still has targets,
      # this alert resolves one day after the last target of the missing cluster disappeared.
      - alert: QuorateClusterGone
        expr: >-
          (group by (job) (max_over_time(up{job=~".*quorate.*"}[1d])) unless on (job) (up == 1))
          or on () absent(up{job=~".*quorate.*"})
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "No node of {{ or $labels.job \"any cluster\" }} is responding to Prometheus, so no other alert can fire for it"
          action: "Check the state of the nodes: `kubectl get statefulsets,pods -A -l app.kubernetes.io/name=quorate`, or `systemctl status quorate-node`. If `quorate cluster health` responds, fix the Prometheus job."

      - alert: QuorateLeaderlessPartitions
        expr: max by (job) (quorate_leaderless_partitions) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value }} partitions have no leader and reject writes, because a majority of their replicas is not responding"
          action: "Start their nodes: `quorate topic describe TOPIC` lists them. Only if they are permanently lost, `quorate topic recover TOPIC` shows which records a recovery would lose."

      - alert: QuorateNoMetadataLeader
        expr: max by (job) (quorate_metadata_leader) == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "Topics, nodes and groups cannot be changed, because a majority of the metadata voters is not responding"
          action: "Start their nodes: `quorate node list` lists them. Only if they are permanently lost, see `quorate-node recover-metadata --help`; a recovery can lose the latest metadata changes."

      - alert: QuorateNodeDown
        expr: max by (job) (quorate_nodes_down) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} nodes are down"
          action: "Start them: `quorate node list` lists them. A node that has lost its disk rejoins with a new id; with mutual TLS between nodes, it first needs `quorate node invite`. Only if a node's data is permanently lost, `quorate node remove OLD --dead` rebuilds its replicas; records that exist only on it are lost."

      - alert: QuorateUnderReplicated
        expr: max by (job) (quorate_under_replicated_partitions) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} partitions have a replica that is down, failed or lagging, and may not survive the next failure"
          action: "`quorate cluster health` shows the cause. `quorate cluster tasks` lists the reassignments in progress."

      - alert: QuorateFailedReplicas
        expr: quorate_failed_replica_count > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} replicas on {{ $labels.instance }} have failed"
          action: "`quorate topic describe TOPIC` shows the cause. Check that the disk is mounted and has free space, then restart the node."

      - alert: QuorateDamage
        expr: increase(quorate_scrub_damages_total[1h]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has found corrupt records on its disk"
          action: "They are repaired from the other replicas. Check the disk: `dmesg`, `smartctl`. If the corruption recurs, replace the disk."

      - alert: QuorateDiskFills
        expr: predict_linear(quorate_disk_available_bytes[6h], 86400) < quorate_disk_reserve_bytes
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} will start rejecting writes within a day, because its disk is filling up"
          action: "Enlarge the disk, or free up space outside the data directory. Otherwise lower the retention of topics, which permanently deletes their older records: `quorate topic alter TOPIC --retention-time 3d`. The metric quorate_topic_bytes shows the largest topics."

      - alert: QuorateSlowDisk
        expr: histogram_quantile(0.99, sum by (job, instance, le) (rate(quorate_fsync_duration_seconds_bucket[5m]))) > 0.1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The p99 fsync latency on {{ $labels.instance }} is {{ $value | humanizeDuration }}, which delays every acknowledgment"
          action: "Check what else writes to the disk, or move the data to a faster one. `quorate doctor --dir DIR` benchmarks a disk."

      - alert: QuorateCompactionFails
        expr: quorate_compaction_failed_partitions > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Compaction keeps failing in {{ $value }} partitions that {{ $labels.instance }} leads, so they grow and retain deleted values"
          action: "`quorate cluster health` names a partition and the cause, such as a lack of disk space. The node retries automatically."

      - alert: QuorateCompactionOverdue
        expr: quorate_compaction_overdue_partitions > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Compaction is overdue in {{ $value }} partitions that {{ $labels.instance }} leads"
          action: "`quorate cluster health` names a partition, and `quorate topic describe TOPIC` shows its progress. Check that its replicas are in sync, or raise `compaction.bytes_per_second` or `compaction.memory`."

      # Lag does not show this, because it ends at the last stable offset. Raise the limit if transactions are meant to be longer.
      - alert: QuorateTransactionHoldsReaders
        expr: quorate_oldest_transaction_age_seconds > 600
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "A transaction has been open for {{ $value | humanizeDuration }} in a partition that {{ $labels.instance }} leads, and holds back its readers"
          action: "`quorate transaction list` shows its transactional id. Restart its producer, or wait for its timeout. `quorate transaction abort ID` discards its records; a Flink job that has checkpointed it would lose them."

      # Raise the limit if the interval of the archive is longer than a few minutes.
      - alert: QuorateArchiveBehind
        expr: max by (job) (quorate_archive_lag_seconds) > 600
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "The backup is {{ $value | humanizeDuration }} behind, and tiered topics grow on disk"
          action: "`quorate archive status` shows the reason. Check that the store is reachable and has space, and that the credentials are valid."

      - alert: QuorateNodeUnfit
        expr: quorate_fitness{fitness!~"fit|recovering"} > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is {{ $labels.fitness }}, so other nodes lead in its place"
          action: "`quorate cluster health` names the cause. The node recovers automatically once that is fixed."

      - alert: QuorateNodeOverloaded
        expr: max without (resource) (quorate_overloaded) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is overloaded, so its busiest clients have to wait"
          action: "`quorate cluster health` names the resource and the busiest client. Set a quota for it, use larger batches, or add nodes."

      - alert: QuorateHealingHeld
        expr: max by (job) (quorate_condition{kind="healing_held"}) > 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "Partitions lack a replica, and the cluster cannot restore it automatically"
          action: "`quorate cluster healing status` shows the reason and what to do."

      - alert: QuorateHealingActs
        expr: max by (job, kind) (quorate_condition{kind=~"rebuilding|rebuilt|data_set_aside"}) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "The cluster has replaced the replicas of a node, or is doing so: {{ $labels.kind }}"
          action: "`quorate cluster health` names the node. Repair or remove it, and delete the files that it has set aside."

      - alert: QuorateArchiveFails
        expr: max by (job, kind) (quorate_condition{kind=~"archive_damaged|archive_refused|archive_unreachable|tiering_stalled|restore_failed|restore_waiting"}) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The archive has the condition {{ $labels.kind }}"
          action: "`quorate cluster health` names the object or the reason. After damage, put the object back or run `quorate archive repair`."

      - alert: QuorateMirrorStopped
        expr: max by (job, topic) (quorate_mirror_partitions{state="stopped"}) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "Partitions of mirror {{ $labels.topic }} are no longer copied"
          action: "`quorate mirror status` shows the partitions, the reason and what to do. Act before the source's retention deletes the missing records."

      - alert: QuorateMirrorStale
        expr: max by (job, topic) (quorate_mirror_partitions{state="stale"}) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Partitions of mirror {{ $labels.topic }} have made no progress for five minutes"
          action: "Check that `quorate mirror run` is running and reaches the source. `quorate mirror status` shows its last error."

      # The conditions that have no rule of their own, except those that an operator may have chosen, such as open_to_everyone.
      - alert: QuorateNodeCondition
        expr: max by (job, kind) (quorate_condition{kind=~"certificate.*|client_.*|clock|duplicate_node|journal|key_index|listener_missing|metadata_stopped|open_files|removal_waits|shared_address|still_leads"}) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "A node has the condition {{ $labels.kind }}"
          action: "`quorate cluster health` shows the node, the cause and what to do."

      - alert: QuorateGroupFallsBehind
        expr: >-
          min_over_time((
            sum by (job, group, topic) (max by (job, group, topic, partition) (quorate_consumer_group_lag))
            - sum by (job, group, topic) (max by (job, group, topic, partition) (quorate_consumer_group_lag offset 5m))
          )[30m:5m]) > 0
          and sum by (job, group, topic) (quorate_consumer_group_lag offset 35m) >= 0
        labels: { severity: warning }
        annotations:
          summary: "The lag of group {{ $labels.group }} on {{ $labels.topic }} has been growing for 30 minutes"
          action: "`quorate group describe {{ $labels.group }}` shows the members and the lag of each partition. Add members, or restart those that have stopped."

      # The lag of such a group stops growing, because it does not count deleted records.
      - alert: QuorateGroupMissesRecords
        expr: delta(quorate_consumer_group_missed_records[15m]) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "Records are being deleted before a consumer group coordinated by {{ $labels.instance }} has read them"
          action: "`quorate group list` and `quorate group describe GROUP` show the groups. Restart their consumers, raise the retention, or delete groups that are no longer used, which discards their offsets."

      - alert: QuorateMembersLost
        expr: sum by (job) (increase(quorate_consumer_group_members_lost_total[15m])) > 3
        labels: { severity: info }
        annotations:
          summary: "Consumer group members were removed, because they timed out or did not release their partitions"
          action: "The node logs list them. Such a member polls too rarely, or its application has crashed."
