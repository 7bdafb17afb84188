# Unit tests for docs/alerts.yml: promtool test rules tests/interop/alerts.yml
rule_files: [../../docs/alerts.yml]
evaluation_interval: 1m
tests:
  - name: a partition without a leader
    interval: 1m
    input_series:
      - {series: 'kafka_controller_kafkacontroller_offlinepartitionscount{instance="a"}', values: "0 0 1 1"}
      - {series: 'kafka_server_replicamanager_offlinereplicacount{instance="a"}', values: "0 0 0 0"}
    alert_rule_test:
      - {eval_time: 1m, alertname: KlammPartitionOffline, exp_alerts: []}
      - eval_time: 2m
        alertname: KlammPartitionOffline
        exp_alerts:
          - exp_labels: {instance: a}
            exp_annotations:
              summary: "Offline partitions reported by a: 1"
              description: >-
                Clients cannot read or write a partition without a leader. /healthz lists the partitions whose log failed on this broker, and
                the log has the reason. See "A damaged log" in docs/operations/troubleshooting.md, and
                "Partitions without a leader" in docs/operations/recovery.md.

  - name: disks of all sizes
    interval: 5m
    input_series:
      # Small with a fifth free, small and nearly full, large and nearly full, steady at 1 TB free, and filling.
      - {series: 'klamm_disk_size_bytes{instance="small"}', values: "5e9x120"}
      - {series: 'klamm_disk_free_bytes{instance="small"}', values: "1e9x120"}
      - {series: 'klamm_disk_size_bytes{instance="small-full"}', values: "5e9x120"}
      - {series: 'klamm_disk_free_bytes{instance="small-full"}', values: "4e8x120"}
      - {series: 'klamm_disk_size_bytes{instance="large-full"}', values: "1e13x120"}
      - {series: 'klamm_disk_free_bytes{instance="large-full"}', values: "9e9x120"}
      - {series: 'klamm_disk_size_bytes{instance="large"}', values: "2e13x120"}
      - {series: 'klamm_disk_free_bytes{instance="large"}', values: "1e12x120"}
      - {series: 'klamm_disk_size_bytes{instance="filling"}', values: "1e12x120"}
      - {series: 'klamm_disk_free_bytes{instance="filling"}', values: "24e10-1e9x120"}
    promql_expr_test:
      - eval_time: 10h
        expr: count by (instance) (ALERTS{alertname="KlammDiskRunsFull", alertstate="firing"})
        exp_samples:
          - {labels: '{instance="small-full"}', value: 1}
          - {labels: '{instance="large-full"}', value: 1}
          - {labels: '{instance="filling"}', value: 1}

  - name: groups that fall behind, and groups that do not
    interval: 1m
    input_series:
      # Stopped on a quiet topic, gone for a day, the progress of redrives, steadily late, and reading with pauses.
      - {series: 'kafka_consumergroup_group_max_lag_seconds{group="stopped"}', values: "0+60x60"}
      - {series: 'klamm_consumergroup_idle_seconds{group="stopped"}', values: "0+60x60"}
      - {series: 'kafka_consumergroup_group_max_lag_seconds{group="abandoned"}', values: "90000+60x60"}
      - {series: 'klamm_consumergroup_idle_seconds{group="abandoned"}', values: "90000+60x60"}
      - {series: 'kafka_consumergroup_group_max_lag_seconds{group="klamm-redrive"}', values: "0+60x60"}
      - {series: 'kafka_consumergroup_group_max_lag_seconds{group="late"}', values: "900x60"}
      - {series: 'kafka_consumergroup_group_max_lag_seconds{group="well"}', values: "0 5 1 3 0 4 2 5 1 0 3 5 2 0 1 4 3 5 0 2 1 0 5 3 4 1 2 0 5 3"}
    promql_expr_test:
      - eval_time: 29m
        expr: count by (group) (ALERTS{alertname="KlammGroupFallsBehind", alertstate="firing"})
        exp_samples: [{labels: '{group="stopped"}', value: 1}]

  - name: max_size
    interval: 1m
    input_series:
      - {series: 'klamm_max_size_bytes{instance="a"}', values: "100x5"}
      - {series: 'klamm_max_size_spared_bytes{instance="a"}', values: "60 60 75 75 75"}
      - {series: 'klamm_max_size_missed_records{group="slow"}', values: "_ _ 1 1 1"}
    promql_expr_test:
      - {eval_time: 1m, expr: 'count(ALERTS{alertname=~"KlammMaxSizeRunsFull|KlammGroupMissedRecords"})', exp_samples: []}
      - eval_time: 4m
        expr: count(ALERTS{alertname=~"KlammMaxSizeRunsFull|KlammGroupMissedRecords", alertstate="firing"})
        exp_samples: [{labels: '{}', value: 2}]

  - name: producers that stop, and a broker that never had any
    interval: 5m
    input_series:
      - {series: 'kafka_server_brokertopicmetrics_messagesin_total{instance="stopped"}', values: "0+100x300 30000x60"}
      - {series: 'kafka_server_brokertopicmetrics_messagesin_total{instance="writing"}', values: "0+100x360"}
      - {series: 'kafka_server_brokertopicmetrics_messagesin_total{instance="unused"}', values: "0x360"}
    promql_expr_test:
      - eval_time: 27h
        expr: count by (instance) (ALERTS{alertname="KlammNothingWritten", alertstate="firing"})
        exp_samples: [{labels: '{instance="stopped"}', value: 1}]

  - name: queues that hold or lose records
    interval: 1m
    input_series:
      - {series: 'klamm_share_held{group="stuck"}', values: "0 3x20"}
      - {series: 'klamm_share_held{group="busy"}', values: "0 3 0 3 0 3 0 3 0 3 0 3"}
      - {series: 'klamm_share_deleted_total{group="slow"}', values: "0+5x20"}
      - {series: 'klamm_share_deleted_total{group="busy"}', values: "7x20"}
      # The series begins with the first fetch after a restart.
      - {series: 'klamm_share_deleted_total{group="restarted"}', values: "_x5 6x15"}
      - {series: 'klamm_share_deleted_total{group="new"}', values: "_x5 0x15"}
    promql_expr_test:
      - eval_time: 11m
        expr: count by (alertname, group) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="KlammDeadLettersHeld", group="stuck"}', value: 1}
          - {labels: '{alertname="KlammQueueLosesRecords", group="slow"}', value: 1}
          - {labels: '{alertname="KlammQueueLosesRecords", group="restarted"}', value: 1}

  - name: records that were set aside before the first scrape, or were removed
    interval: 1m
    input_series:
      - {series: 'klamm_set_aside_folders{instance="restarted"}', values: "1x20"}
      - {series: 'klamm_set_aside_folders{instance="inspected"}', values: "0 2 2 0x17"}
    promql_expr_test:
      - eval_time: 15m
        expr: count by (instance) (ALERTS{alertname="KlammRecordsSetAside", alertstate="firing"})
        exp_samples: [{labels: '{instance="restarted"}', value: 1}]

  - name: damage, clocks, stalls and unproven elections
    interval: 1m
    input_series:
      - {series: 'klamm_damaged_replicas{instance="damaged"}', values: "0 1x20"}
      - {series: 'klamm_damage_repairs_total{instance="repaired"}', values: "1x20"}
      - {series: 'klamm_damage_repairs_total{instance="intact"}', values: "0x20"}
      - {series: 'klamm_clock_untrusted{instance="ahead"}', values: "1x20"}
      - {series: 'klamm_clock_untrusted{instance="starting"}', values: "0x13 1 1 0x5"}
      - {series: 'klamm_stalled{instance="hanging"}', values: "0 1x20"}
      - {series: 'klamm_unproven_elections_total{instance="rebooted"}', values: "3x20"}
    promql_expr_test:
      - eval_time: 15m
        expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="KlammDamage", instance="damaged"}', value: 1}
          - {labels: '{alertname="KlammDamage", instance="repaired"}', value: 1}
          - {labels: '{alertname="KlammClockWrong", instance="ahead"}', value: 1}
          - {labels: '{alertname="KlammStalled", instance="hanging"}', value: 1}
          - {labels: '{alertname="KlammUnprovenElection", instance="rebooted"}', value: 1}

  - name: unclean elections
    interval: 5m
    input_series:
      - {series: 'kafka_controller_controllerstats_uncleanleaderelections_total{instance="never"}', values: "0x30"}
      - {series: 'kafka_controller_controllerstats_uncleanleaderelections_total{instance="long-ago"}', values: "2x30"}
      - {series: 'kafka_controller_controllerstats_uncleanleaderelections_total{instance="now"}', values: "0x20 1x9"}
      - {series: 'kafka_controller_controllerstats_uncleanleaderelections_total{instance="new"}', values: "_x20 3x10"}
    promql_expr_test:
      - eval_time: 2h
        expr: count by (instance) (ALERTS{alertname="KlammUncleanElection", alertstate="firing"})
        exp_samples: [{labels: '{instance="now"}', value: 1}, {labels: '{instance="new"}', value: 1}]

  - name: false failovers
    interval: 5m
    input_series:
      - {series: 'klamm_false_failovers_total{instance="once"}', values: "0x20 1x9"}
      - {series: 'klamm_false_failovers_total{instance="often"}', values: "0+1x30"}
    promql_expr_test:
      - eval_time: 2h
        expr: count by (instance) (ALERTS{alertname="KlammFalseFailovers", alertstate="firing"})
        exp_samples: [{labels: '{instance="often"}', value: 1}]

  - name: logins that fail
    interval: 1m
    input_series:
      - {series: 'kafka_server_socket_server_metrics_failed_authentication_total{listener="SASL"}', values: "0+2x60"}
      - {series: 'kafka_server_socket_server_metrics_failed_authentication_total{listener="TLS"}', values: "0 0 0 3x57"}
    promql_expr_test:
      - eval_time: 30m
        expr: count by (listener) (ALERTS{alertname="KlammLoginsFail", alertstate="firing"})
        exp_samples: [{labels: '{listener="SASL"}', value: 1}]

  - name: controllers and disks of a cluster
    interval: 1m
    input_series:
      - {series: 'klamm_silent_voters{instance="a"}', values: "0 1x70"}
      - {series: 'kafka_server_raftmetrics_current_leader{instance="a"}', values: "1x70"}
      - {series: 'kafka_server_raftmetrics_current_leader{instance="b"}', values: "1 -1x70"}
      - {series: 'klamm_replica_bytes{instance="a", cluster_id="x"}', values: "9e10x70"}
      - {series: 'klamm_replica_bytes{instance="b", cluster_id="x"}', values: "3e10x70"}
      - {series: 'klamm_replica_bytes{instance="c", cluster_id="y"}', values: "9e12x70"}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 65m
        exp_samples:
          - {labels: '{alertname="KlammControllerLost", instance="a"}', value: 1}
          - {labels: '{alertname="KlammNoActiveController", instance="b"}', value: 1}
          - {labels: '{alertname="KlammDisksUneven", instance="a"}', value: 1}

  - name: mirrors
    interval: 1m
    input_series:
      - {series: 'klamm_mirror_problems{mirror="unreachable"}', values: "1x20"}
      - {series: 'klamm_mirror_problems{mirror="stopped"}', values: "0x20"}
      - {series: 'klamm_mirror_topic_failing{mirror="stopped", topic="a"}', values: "1x20"}
      - {series: 'klamm_mirror_lag_seconds{mirror="slow", topic="a"}', values: "0+30x20"}
      - {series: 'klamm_mirror_lag_seconds{mirror="fine", topic="a"}', values: "1x20"}
      - {series: 'klamm_mirror_cleanup_paused{mirror="forced", topic="a"}', values: "1x20"}
      - {series: 'klamm_mirror_missed_records{mirror="gap", topic="a"}', values: "4x20"}
      - {series: 'klamm_mirror_groups_left_behind{mirror="promoted"}', values: "1x20"}
      - {series: 'klamm_mirror_late_records{mirror="promoted", topic="a"}', values: "0x18 3 3"}
    promql_expr_test:
      - expr: count by (alertname, mirror) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="KlammMirrorFails", mirror="unreachable"}', value: 1}
          - {labels: '{alertname="KlammMirrorFails", mirror="stopped"}', value: 1}
          - {labels: '{alertname="KlammMirrorLags", mirror="slow"}', value: 1}
          - {labels: '{alertname="KlammCleanupPaused", mirror="forced"}', value: 1}
          - {labels: '{alertname="KlammMirrorMissedRecords", mirror="gap"}', value: 1}
          - {labels: '{alertname="KlammSourceStillRead", mirror="promoted"}', value: 1}
          - {labels: '{alertname="KlammSourceStillWritten", mirror="promoted"}', value: 1}

  - name: buckets
    interval: 1m
    input_series:
      - {series: 'klamm_tier_problems{instance="failing"}', values: "1x30"}
      - {series: 'klamm_tier_problems{instance="fine"}', values: "0x30"}
      - {series: 'klamm_tier_backup_age_seconds{instance="old"}', values: "0+60x30"}
      - {series: 'klamm_tier_backup_age_seconds{instance="fine"}', values: "59x30"}
      - {series: 'klamm_tier_upload_lag_seconds{instance="slow", topic="a"}', values: "0+60x30"}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="KlammBucketFails", instance="failing"}', value: 1}
          - {labels: '{alertname="KlammBackupOld", instance="old"}', value: 1}
          - {labels: '{alertname="KlammUploadsLag", instance="slow"}', value: 1}
