# Alert rules for Prometheus. KlammDown expects the scrape job to be called klamm, as in docs/operations/monitoring.md.
groups:
  - name: klamm
    rules:
      - alert: KlammDown
        expr: up{job="klamm"} == 0
        for: 1m
        annotations:
          summary: "{{ $labels.instance }} does not respond"
          description: >-
            Check that the process runs, and read its last log lines. A broker that cannot start logs the reason and what to do.
      - alert: KlammPartitionOffline
        expr: >-
          kafka_controller_kafkacontroller_offlinepartitionscount > 0
          or kafka_server_replicamanager_offlinereplicacount > 0
        annotations:
          summary: "Offline partitions reported by {{ $labels.instance }}: {{ $value }}"
          description: >-
            Clients cannot read or write a partition without a leader. /healthz lists the partitions whose log failed on this broker, and
            the log has the reason. See "A damaged log" in docs/operations/troubleshooting.md, and
            "Partitions without a leader" in docs/operations/recovery.md.
      - alert: KlammFenced
        expr: kafka_server_kafkaserver_brokerstate == 2
        for: 1m
        annotations:
          summary: "{{ $labels.instance }} is fenced"
          description: >-
            The controllers do not receive its heartbeats, so it leads no partitions. The broker's log has the reason and the address of the
            controller.
      - alert: KlammNoActiveController
        expr: kafka_server_raftmetrics_current_leader == -1
        for: 1m
        annotations:
          summary: "{{ $labels.instance }} has no contact with an active controller"
          description: Start a majority of the controllers. Until then, failed leaders are not replaced, and topics cannot change.
      - alert: KlammControllerLost
        expr: klamm_silent_voters > 0
        for: 5m
        annotations:
          summary: "Controllers that do not respond to {{ $labels.instance }}: {{ $value }}"
          description: The next failure may stop the quorum. `klamm cluster` names the node; start or replace it.
      - alert: KlammDisksUneven
        # A quarter above the average of its cluster, and at least 1 GB. Single brokers may share a cluster ID.
        expr: >-
          klamm_replica_bytes > on (cluster_id) group_left () 1.25 * avg by (cluster_id) (klamm_replica_bytes) + 1e9
          unless on (instance) kafka_brokers == 1
        for: 1h
        annotations:
          summary: "{{ $labels.instance }} stores much more than the other brokers"
          description: Run `klamm cluster rebalance`.
      - alert: KlammReplicasMissing
        expr: kafka_server_replicamanager_underreplicatedpartitions > 0
        for: 5m
        annotations:
          summary: "Under-replicated partitions led by {{ $labels.instance }}: {{ $value }}"
          description: >-
            A broker is down or cannot keep up (kafka_server_replicafetchermanager_maxlag). Partitions with fewer than min.insync.replicas
            in-sync replicas reject writes with acks=all.
      - alert: KlammUncleanElection
        # A controller may elect before its first scrape.
        expr: >-
          increase(kafka_controller_controllerstats_uncleanleaderelections_total[1h]) > 0
          or (kafka_controller_controllerstats_uncleanleaderelections_total > 0
            unless kafka_controller_controllerstats_uncleanleaderelections_total offset 1h)
        annotations:
          summary: "{{ $labels.instance }} has elected leaders that may lack acknowledged records"
          description: Its log names the partitions. See "Partitions without a leader" in docs/operations/recovery.md.
      - alert: KlammFalseFailovers
        expr: increase(klamm_false_failovers_total[1h]) > 2
        annotations:
          summary: "{{ $labels.instance }} repeatedly moves partitions away from brokers that are still running"
          description: Machines pause, or the network drops out. See "False failovers" in docs/operations/failover.md.
      - alert: KlammRecordsSetAside
        expr: klamm_set_aside_folders > 0
        annotations:
          summary: "{{ $labels.instance }} has set aside records that its leaders do not have"
          description: They may have been acknowledged. `klamm cluster set-aside` lists them, and puts them back.
      - alert: KlammUnprovenElection
        expr: >-
          increase(klamm_unproven_elections_total[1h]) > 0
          or (klamm_unproven_elections_total > 0 unless klamm_unproven_elections_total offset 1h)
        annotations:
          summary: "{{ $labels.instance }} has elected leaders after a failure of all replicas"
          description: Records that no disk had are lost, if there were any. Its log names the partitions.
      - alert: KlammDamage
        expr: >-
          klamm_damaged_replicas > 0 or increase(klamm_damage_repairs_total[1h]) > 0
          or (klamm_damage_repairs_total > 0 unless klamm_damage_repairs_total offset 1h)
        annotations:
          summary: "{{ $labels.instance }} has found damaged records"
          description: Check its disk, and run `klamm cluster health`.
      - alert: KlammClockWrong
        expr: klamm_clock_untrusted > 0
        for: 5m
        annotations:
          summary: "No majority confirms the clock of {{ $labels.instance }}"
          description: Nothing expires there until you correct the time. `klamm cluster health` names the difference.
      - alert: KlammStalled
        expr: klamm_stalled > 0
        annotations:
          summary: "The threads of {{ $labels.instance }} wait for seconds"
          description: Check whether its disk hangs.
      - alert: KlammDiskGone
        expr: kafka_log_logmanager_offlinelogdirectorycount > 0
        annotations:
          summary: "The data directory of {{ $labels.instance }} does not respond, or was replaced"
          description: Check the disk and its mount, then restart the broker.
      - alert: KlammDiskRunsFull
        # Less than 10 GB and less than a tenth of the volume; or less than a quarter, which will be used up within a day.
        expr: >-
          (klamm_disk_free_bytes < 10e9 and klamm_disk_free_bytes < 0.1 * klamm_disk_size_bytes)
          or (klamm_disk_free_bytes < 0.25 * klamm_disk_size_bytes and predict_linear(klamm_disk_free_bytes[6h], 24 * 3600) < 0)
        for: 10m
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanize1024 }}B of disk space left"
          description: >-
            Enlarge the disk, or shorten the retention (retention.ms, retention.bytes). Klamm rejects writes before the disk is full.
      - alert: KlammMaxSizeRunsFull
        expr: klamm_max_size_spared_bytes > 0.7 * klamm_max_size_bytes
        for: 1m
        annotations:
          summary: "Data that must be kept fills most of max_size on {{ $labels.instance }}"
          description: At four fifths, Klamm rejects writes. Raise max_size. `klamm cluster health` names the topics.
      - alert: KlammGroupMissedRecords
        expr: klamm_max_size_missed_records > 0
        annotations:
          summary: "Records of {{ $labels.topic }} were deleted before group {{ $labels.group }} had read them"
          description: Raise max_size or the retention, or speed up the consumers.
      - alert: KlammDiskBehind
        expr: klamm_oldest_unsynced_seconds > 10
        for: 1m
        annotations:
          summary: "{{ $labels.instance }} has not synced its oldest new record for {{ $value | humanizeDuration }}"
          description: >-
            The disk is slower than the producers, and a power failure would lose these records. Remove this rule if flush_delay is 0.
      - alert: KlammGroupFallsBehind
        # By time, so that it works for busy and for quiet topics. The group klamm-redrive only stores the progress of redrives.
        # A group whose consumers are gone alerts for a day. The metric leaves out the topics that a group with members has left.
        expr: >-
          kafka_consumergroup_group_max_lag_seconds{group!="klamm-redrive"} > 300
          and deriv(kafka_consumergroup_group_max_lag_seconds[10m]) > 0
          unless klamm_consumergroup_idle_seconds > 24 * 3600
        for: 10m
        annotations:
          summary: "Group {{ $labels.group }} is {{ $value | humanizeDuration }} behind, and its lag grows"
          description: >-
            Check that the group has members (kafka_consumergroup_members), and read their logs. More members help up to the number of
            partitions. Delete a group that is no longer used.
      - alert: KlammDeadLettersHeld
        expr: klamm_share_held > 0
        for: 5m
        annotations:
          summary: "Share group {{ $labels.group }} cannot write dead letters for topic {{ $labels.topic }}"
          description: >-
            The records are kept, but they count against share.partition.max.record.locks, and will stop the group. The console and the
            broker's log have the reason.
      - alert: KlammQueueLosesRecords
        # After a restart, the series can begin above zero, which `increase` does not count.
        expr: >-
          increase(klamm_share_deleted_total[10m]) > 0
          or (klamm_share_deleted_total > 0 unless klamm_share_deleted_total offset 10m)
        annotations:
          summary: "Retention deletes records of topic {{ $labels.topic }} before share group {{ $labels.group }} has finished them"
          description: Raise retention.ms and retention.bytes of the topic, or add members to the group.
      - alert: KlammMirrorFails
        expr: klamm_mirror_problems > 0 or max without (topic) (klamm_mirror_topic_failing) > 0
        for: 5m
        annotations:
          summary: "Mirror {{ $labels.mirror }} fails on {{ $labels.instance }}"
          description: Run `klamm mirror status` for the topics and the cause.
      - alert: KlammMirrorLags
        expr: klamm_mirror_lag_seconds > 60
        for: 10m
        annotations:
          summary: "Mirror {{ $labels.mirror }} is {{ $value | humanizeDuration }} behind in topic {{ $labels.topic }}"
          description: A loss of the source would lose these records. Check the network, the mirror's rate, and its quota at the source.
      - alert: KlammCleanupPaused
        expr: max without (topic) (klamm_mirror_cleanup_paused) > 0
        for: 15m
        annotations:
          summary: "Topics of mirror {{ $labels.mirror }} keep growing since their forced promotion"
          description: Check their retention and cleanup policy, then run `klamm mirror approve`.
      - alert: KlammMirrorMissedRecords
        expr: klamm_mirror_missed_records > 0
        annotations:
          summary: "The source of mirror {{ $labels.mirror }} has deleted records of {{ $labels.topic }} before they were copied"
          description: Raise the retention there, or the mirror's rate. To accept the loss, run `klamm mirror approve`.
      - alert: KlammSourceStillRead
        expr: klamm_mirror_groups_left_behind > 0
        for: 5m
        annotations:
          summary: "Consumers were left behind at the source of mirror {{ $labels.mirror }}"
          description: Run `klamm mirror status` for their groups, and move them.
      - alert: KlammSourceStillWritten
        expr: klamm_mirror_late_records > 0
        annotations:
          summary: "The source of mirror {{ $labels.mirror }} has records that the promoted topic {{ $labels.topic }} lacks"
          description: Find the producers that still write to the old cluster, and move them. Their records are not copied.
      - alert: KlammBucketFails
        expr: klamm_tier_problems > 0
        for: 5m
        annotations:
          summary: "{{ $labels.instance }} cannot use its bucket"
          description: Backups may have stopped, and tiered topics fill the disk. `klamm tier status` shows the cause.
      - alert: KlammBackupOld
        expr: klamm_tier_backup_age_seconds > 600
        for: 5m
        annotations:
          summary: "The backup of {{ $labels.instance }} is more than ten minutes old"
          description: A loss of the disks would lose the newer records. Run `klamm tier status`. Raise the limit if your interval is longer.
      - alert: KlammUploadsLag
        expr: klamm_tier_upload_lag_seconds > 600
        for: 5m
        annotations:
          summary: "Uploads of topic {{ $labels.topic }} have been behind for {{ $value | humanizeDuration }}"
          description: Its segments cannot leave the disk. Check the store, the network and remote.log.manager.copy.max.bytes.per.second.
      - alert: KlammCertificateExpires
        # Earlier releases report no notice, and get a week.
        expr: >-
          klamm_certificate_expiry_seconds - time()
          < (klamm_certificate_notice_seconds or klamm_certificate_expiry_seconds * 0 + 7 * 24 * 3600)
        annotations:
          summary: >-
            The certificate {{ with $labels.subject }}{{ . }} {{ end }}of listener {{ $labels.listener }} on {{ $labels.instance }}
            {{ if gt $value 0.0 }}expires in {{ $value | humanizeDuration }}{{ else }}has expired{{ end }}
          description: Replace the certificate file; the broker loads it without a restart. Clients need a renewed root in their trust stores too.
      - alert: KlammLoginsFail
        expr: increase(kafka_server_socket_server_metrics_failed_authentication_total[10m]) > 5
        for: 10m
        annotations:
          summary: "Clients fail to log in to listener {{ $labels.listener }} on {{ $labels.instance }}"
          description: The broker's log has their addresses, user names and the reasons.
      - alert: KlammNothingWritten
        # Only if the broker received more than one record a minute the day before.
        expr: >-
          increase(kafka_server_brokertopicmetrics_messagesin_total{topic=""}[30m]) == 0
          and increase(kafka_server_brokertopicmetrics_messagesin_total{topic=""}[1d] offset 30m) > 1440
        annotations:
          summary: "{{ $labels.instance }} has received no records for 30 minutes"
          description: Check that producers run and reach the broker. Remove this rule if such pauses are normal.
