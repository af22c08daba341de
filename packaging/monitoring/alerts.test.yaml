# promtool test rules alerts.test.yaml
#
# Every rule fires in a cluster where everything is wrong, and none in a healthy one.
rule_files: [alerts.yaml]
evaluation_interval: 1m

tests:
  - name: everything is wrong from the second hour on
    interval: 1m
    input_series:
      - { series: 'up{job="quorate", instance="n3"}', values: "1x60 0x120" }
      - { series: 'quorate_leaderless_partitions{job="quorate", instance="n1"}', values: "0x60 2x120" }
      - { series: 'quorate_leaderless_partitions{job="quorate", instance="n2"}', values: "0x180" }
      - { series: 'quorate_metadata_leader{job="quorate", instance="n1"}', values: "1x60 0x120" }
      - { series: 'quorate_metadata_leader{job="quorate", instance="n2"}', values: "0x180" }
      - { series: 'quorate_nodes_down{job="quorate", instance="n1"}', values: "0x60 1x120" }
      - { series: 'quorate_under_replicated_partitions{job="quorate", instance="n1"}', values: "0x60 5x120" }
      - { series: 'quorate_failed_replica_count{job="quorate", instance="n1"}', values: "0x60 1x120" }
      - { series: 'quorate_scrub_damages_total{job="quorate", instance="n1"}', values: "0x60 1+0x120" }
      # 100 GB, of which a node uses 100 MB per minute.
      - { series: 'quorate_disk_available_bytes{job="quorate", instance="n1"}', values: "100000000000-100000000x180" }
      - { series: 'quorate_disk_reserve_bytes{job="quorate", instance="n1"}', values: "1073741824x180" }
      - { series: 'quorate_fsync_duration_seconds_bucket{job="quorate", instance="n1", le="0.1"}', values: "0+100x60 6000x120" }
      - { series: 'quorate_fsync_duration_seconds_bucket{job="quorate", instance="n1", le="1"}', values: "0+100x180" }
      - { series: 'quorate_fsync_duration_seconds_bucket{job="quorate", instance="n1", le="+Inf"}', values: "0+100x180" }
      - { series: 'quorate_consumer_group_lag{job="quorate", instance="n1", group="billing", topic="orders", partition="0"}', values: "0x60 0+100x120" }
      - { series: 'quorate_consumer_group_members_lost_total{job="quorate", instance="n1"}', values: "0x60 0+1x120" }
      - { series: 'quorate_compaction_failed_partitions{job="quorate", instance="n1"}', values: "0x60 1x120" }
      - { series: 'quorate_compaction_overdue_partitions{job="quorate", instance="n1"}', values: "0x60 3x120" }
      - { series: 'quorate_oldest_transaction_age_seconds{job="quorate", instance="n1"}', values: "0x60 0+60x120" }
      - { series: 'quorate_archive_lag_seconds{job="quorate", instance="n1"}', values: "5x60 0+60x120" }
      - { series: 'quorate_condition{job="quorate", instance="n1", kind="archive_refused", unhealthy="false"}', values: "_x60 1x120" }
      - { series: 'quorate_condition{job="quorate", instance="n1", kind="healing_held", unhealthy="false"}', values: "_x60 1x120" }
      - { series: 'quorate_condition{job="quorate", instance="n1", kind="rebuilt", unhealthy="false"}', values: "_x60 1x120" }
      - { series: 'quorate_condition{job="quorate", instance="n1", kind="certificate", unhealthy="false"}', values: "_x60 1x120" }
      - { series: 'quorate_fitness{job="quorate", instance="n1", fitness="stalled"}', values: "_x60 1x120" }
      - { series: 'quorate_overloaded{job="quorate", instance="n1", resource="cpu"}', values: "0x60 1x120" }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 59m
        exp_samples: [{ labels: '{alertname="QuorateDiskFills"}', value: 1 }]
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 110m
        exp_samples:
          - { labels: '{alertname="QuorateTargetDown"}', value: 1 }
          - { labels: '{alertname="QuorateClusterGone"}', value: 1 }
          - { labels: '{alertname="QuorateLeaderlessPartitions"}', value: 1 }
          - { labels: '{alertname="QuorateNoMetadataLeader"}', value: 1 }
          - { labels: '{alertname="QuorateNodeDown"}', value: 1 }
          - { labels: '{alertname="QuorateUnderReplicated"}', value: 1 }
          - { labels: '{alertname="QuorateFailedReplicas"}', value: 1 }
          - { labels: '{alertname="QuorateDamage"}', value: 1 }
          - { labels: '{alertname="QuorateDiskFills"}', value: 1 }
          - { labels: '{alertname="QuorateSlowDisk"}', value: 1 }
          - { labels: '{alertname="QuorateCompactionFails"}', value: 1 }
          - { labels: '{alertname="QuorateCompactionOverdue"}', value: 1 }
          - { labels: '{alertname="QuorateTransactionHoldsReaders"}', value: 1 }
          - { labels: '{alertname="QuorateArchiveBehind"}', value: 1 }
          - { labels: '{alertname="QuorateArchiveFails"}', value: 1 }
          - { labels: '{alertname="QuorateNodeUnfit"}', value: 1 }
          - { labels: '{alertname="QuorateNodeOverloaded"}', value: 1 }
          - { labels: '{alertname="QuorateNodeCondition"}', value: 1 }
          - { labels: '{alertname="QuorateHealingHeld"}', value: 1 }
          - { labels: '{alertname="QuorateHealingActs"}', value: 1 }
          - { labels: '{alertname="QuorateGroupFallsBehind"}', value: 1 }
          - { labels: '{alertname="QuorateMembersLost"}', value: 1 }

  - name: all pods of one cluster are gone, and one pod of another
    interval: 1m
    input_series:
      - { series: 'up{job="quorate/log/events", instance="n1"}', values: "1x10 stale" }
      - { series: 'up{job="quorate/log/events", instance="n2"}', values: "1x10 stale" }
      - { series: 'up{job="quorate/log/orders", instance="n1"}', values: "1x10 stale" }
      - { series: 'up{job="quorate/log/orders", instance="n2"}', values: "1x20" }
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples: []
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: [{ labels: '{alertname="QuorateClusterGone", job="quorate/log/events"}', value: 1 }]

  - name: Prometheus has never seen a node
    interval: 1m
    input_series:
      - { series: 'up{job="prometheus", instance="localhost"}', values: "1x10" }
    alert_rule_test:
      - alertname: QuorateClusterGone
        eval_time: 5m
        exp_alerts:
          - exp_labels: { severity: critical }
            exp_annotations:
              summary: "No node of any cluster is responding to Prometheus, so no other alert can fire for it"
              action: "Check the state of the nodes: `kubectl get statefulsets,pods -A -l app.kubernetes.io/name=quorate`, or `systemctl status quorate-node`. If `quorate cluster health` responds, fix the Prometheus job."

  - name: a healthy cluster under load, and one restart of each node
    interval: 1m
    input_series:
      - { series: 'up{job="quorate", instance="n1"}', values: "1x60 0x1 1x120" }
      - { series: 'up{job="quorate", instance="n2"}', values: "1x70 0x1 1x110" }
      - { series: 'quorate_leaderless_partitions{job="quorate", instance="n1"}', values: "0x180" }
      - { series: 'quorate_metadata_leader{job="quorate", instance="n1"}', values: "1x60 0x120" }
      - { series: 'quorate_metadata_leader{job="quorate", instance="n2"}', values: "0x60 1x120" }
      - { series: 'quorate_nodes_down{job="quorate", instance="n1"}', values: "0x60 1x2 0x118" }
      - { series: 'quorate_under_replicated_partitions{job="quorate", instance="n1"}', values: "0x60 9x10 0x110" }
      - { series: 'quorate_failed_replica_count{job="quorate", instance="n1"}', values: "0x180" }
      - { series: 'quorate_scrub_damages_total{job="quorate", instance="n1"}', values: "3x180" }
      # Retention periodically frees the space that was written.
      - { series: 'quorate_disk_available_bytes{job="quorate", instance="n1"}', values: "100000000000-1000000x90 99910000000+1000000x90" }
      - { series: 'quorate_disk_reserve_bytes{job="quorate", instance="n1"}', values: "1073741824x180" }
      - { series: 'quorate_fsync_duration_seconds_bucket{job="quorate", instance="n1", le="0.1"}', values: "0+100x180" }
      - { series: 'quorate_fsync_duration_seconds_bucket{job="quorate", instance="n1", le="+Inf"}', values: "0+100x180" }
      - { series: 'quorate_consumer_group_lag{job="quorate", instance="n1", group="billing", topic="orders", partition="0"}', values: "0+50x20 1000-50x20 0x140" }
      - { series: 'quorate_consumer_group_members_lost_total{job="quorate", instance="n1"}', values: "0x60 1x120" }
      # A pass fails once, and another one ends just after it has become overdue.
      - { series: 'quorate_compaction_failed_partitions{job="quorate", instance="n1"}', values: "0x60 1x2 0x118" }
      - { series: 'quorate_compaction_overdue_partitions{job="quorate", instance="n1"}', values: "0x90 1x5 0x85" }
      # Short transactions, and one that stays open for five minutes.
      - { series: 'quorate_oldest_transaction_age_seconds{job="quorate", instance="n1"}', values: "1x60 0+60x5 1x115" }
      # The store is down for five minutes.
      - { series: 'quorate_archive_lag_seconds{job="quorate", instance="n1"}', values: "5x60 0+60x5 5x115" }
      # The copier of a mirror is restarted.
      - { series: 'quorate_mirror_partitions{job="quorate", instance="n1", topic="orders", state="stale"}', values: "0x60 4x3 0x117" }
      - { series: 'quorate_mirror_partitions{job="quorate", instance="n1", topic="orders", state="copying"}', values: "4x60 0x120" }
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertstate="firing"}[3h])
        eval_time: 3h
        exp_samples: []

  - name: retention keeps deleting records that a group has not read, and has done so once for another
    interval: 1m
    input_series:
      - { series: 'quorate_consumer_group_missed_records{job="quorate", instance="n1"}', values: "0+100x40" }
      - { series: 'quorate_consumer_group_missed_records{job="quorate", instance="n2"}', values: "500x40" }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="QuorateGroupMissesRecords", alertstate="firing"})
        eval_time: 40m
        exp_samples:
          - { labels: '{instance="n1"}', value: 1 }

  - name: one mirror has stopped, and another one is stale while its coordinator changes
    interval: 1m
    input_series:
      - { series: 'quorate_mirror_partitions{job="quorate", instance="n1", topic="orders", state="stopped"}', values: "0 1x10" }
      - { series: 'quorate_mirror_partitions{job="quorate", instance="n1", topic="orders", state="stale"}', values: "0x11" }
      - { series: 'quorate_mirror_partitions{job="quorate", instance="n1", topic="prices", state="stale"}', values: "0 2x5 stale" }
      - { series: 'quorate_mirror_partitions{job="quorate", instance="n2", topic="prices", state="stale"}', values: "_x7 2x4" }
    promql_expr_test:
      - expr: count by (alertname, topic) (ALERTS{alertname=~"QuorateMirror.*", alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - { labels: '{alertname="QuorateMirrorStopped", topic="orders"}', value: 1 }
          - { labels: '{alertname="QuorateMirrorStale", topic="prices"}', value: 1 }
