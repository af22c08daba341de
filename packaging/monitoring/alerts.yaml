# Alerts for Prometheus. Each node tells its own view of the cluster, so the rules take the worst one.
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
          summary: "{{ $labels.instance }} does not answer Prometheus"
          action: "Start the node, or see why it has stopped: `journalctl -u quorate-node`. A closed cluster wants a login with the right `monitor`."

      # Pods that are gone are no targets any more, and all other rules fall silent with them. While another cluster has targets,
      # this alert ends a day after the last target of the gone one.
      - alert: QuorateClusterGone
        expr: >-
          (group by (job) (max_over_time(up{job=~".*quorate.*"}[1d])) unless on (job) (up == 1))
          or on () absent(up{job=~".*quorate.*"})
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "No node of {{ or $labels.job \"any cluster\" }} answers Prometheus, so no other alert can tell of it"
          action: "See where the nodes are: `kubectl get statefulsets,pods -A -l app.kubernetes.io/name=quorate`, or `systemctl status quorate-node`. If `quorate cluster health` answers, correct the job of Prometheus."

      - alert: QuorateLeaderlessPartitions
        expr: max by (job) (quorate_leaderless_partitions) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value }} partitions take no records, because a majority of their replicas does not answer"
          action: "Start their nodes: `quorate topic describe TOPIC` names them. If they are gone for good, `quorate topic recover TOPIC` says what is left."

      - alert: QuorateNoMetadataLeader
        expr: max by (job) (quorate_metadata_leader) == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "Topics, nodes and groups cannot be changed, because a majority of the metadata voters does not answer"
          action: "Start their nodes: `quorate node list` names them. If they are gone for good, `quorate-node recover-metadata --help` says how to go on."

      - alert: QuorateNodeDown
        expr: max by (job) (quorate_nodes_down) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} nodes are down"
          action: "Start them: `quorate node list` names them. If one has lost its disk, it comes back under a new id, in a closed cluster after `quorate node invite`: `quorate node remove OLD --dead` rebuilds what the old one had."

      - alert: QuorateUnderReplicated
        expr: max by (job) (quorate_under_replicated_partitions) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} partitions have a replica that is down, failed or behind, and may not survive the next failure"
          action: "`quorate cluster health` says why. Replicas that are on their way are in `quorate cluster tasks`."

      - alert: QuorateFailedReplicas
        expr: quorate_failed_replica_count > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} replicas of {{ $labels.instance }} have failed"
          action: "`quorate topic describe TOPIC` gives the reason. Check whether the disk is mounted and has room, then restart the node."

      - alert: QuorateDamage
        expr: increase(quorate_scrub_damages_total[1h]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has found damaged records on its disk"
          action: "They are repaired from the other replicas. Check the disk: `dmesg`, `smartctl`. If it goes on, replace it."

      - alert: QuorateDiskFills
        expr: predict_linear(quorate_disk_available_bytes[6h], 86400) < quorate_disk_reserve_bytes
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} will take no more records within a day, because its disk fills"
          action: "Make room, or lower the retention of topics: `quorate topic alter TOPIC --retention-time 3d`. quorate_topic_bytes names the largest."

      - alert: QuorateSlowDisk
        expr: histogram_quantile(0.99, sum by (job, instance, le) (rate(quorate_fsync_duration_seconds_bucket[5m]))) > 0.1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The disk of {{ $labels.instance }} takes {{ $value | humanizeDuration }} to sync, for which every acknowledgement waits"
          action: "See what else writes to it, or move the data to a faster one. `quorate doctor --dir DIR` measures a disk."

      - alert: QuorateGroupFallsBehind
        expr: >-
          min_over_time((
            sum by (job, group, topic) (max by (job, group, topic, partition) (quorate_consumer_group_lag))
            - sum by (job, group, topic) (max by (job, group, topic, partition) (quorate_consumer_group_lag offset 5m))
          )[30m:5m]) > 0
          and sum by (job, group, topic) (quorate_consumer_group_lag offset 35m) >= 0
        labels: { severity: warning }
        annotations:
          summary: "The group {{ $labels.group }} has fallen further behind on {{ $labels.topic }} for half an hour"
          action: "`quorate group describe {{ $labels.group }}` says which members read, and how far each partition is behind. Add members, or start those that have stopped."

      - alert: QuorateMembersLost
        expr: sum by (job) (increase(quorate_consumer_group_members_lost_total[15m])) > 3
        labels: { severity: info }
        annotations:
          summary: "Members of consumer groups were removed, because they were silent or did not give partitions up"
          action: "The logs of the nodes name them. Such a member polls too rarely, or its program has crashed."
