# Alerting rules for backups, maintenance and etcd, for Prometheus 2.42 or newer.
# docs/reference/alerts.md explains each alert. Generated from tools/monitoring.
# Do not copy rules on etcd_http_* from older guides: etcd 3.5 to 3.7 do not export these metrics.
groups:
  - name: etcd-warden-backups
    rules:
      - alert: EtcdWardenGone
        expr: absent(etcd_warden_build_info) or (group by (cluster, job, namespace) (topk by (cluster, job, namespace) (1, max_over_time((time() * group by (cluster, job, namespace, instance) (etcd_warden_leader))[27h:5m])) >= on (job, namespace, instance) group_left () (max_over_time((time() * group by (job, namespace, instance) (etcd_warden_build_info))[27h:5m]) and on (job, namespace, instance) up == 0 or max_over_time((time() * group by (job, namespace, instance) (etcd_warden_build_info))[27h:5m]) > time() - 86400 > on (job, namespace) group_left () (max by (job, namespace) (min_over_time((time() * group by (cluster, job, namespace) (etcd_warden_leader))[27h:5m]) or time() * group by (cluster, job, namespace) (etcd_warden_leader)) + 900) unless on (job, namespace, instance) (max_over_time((time() * group by (cluster, job, namespace, instance) (etcd_warden_leader))[27h:5m]) and on (cluster, job, namespace) etcd_warden_leader))) or group by (cluster, job, namespace) (last_over_time(ALERTS{alertname=~"EtcdWardenGone",alertstate="firing",job!=""}[1h])) and on (job, namespace) up == 0 unless on (cluster, job, namespace) last_over_time(etcd_warden_leader[26h])) and on () (etcd_warden_build_info or count(group by (cluster, job, namespace) (last_over_time(etcd_warden_leader[1d]))) > 1 or group by (cluster, job, namespace) (last_over_time(ALERTS{alertname=~"EtcdWardenGone",alertstate="firing",job!=""}[1h]))) unless on (cluster, job, namespace) etcd_warden_leader
        for: 10m
        labels:
          severity: critical
        annotations:
          summary: 'Prometheus receives no metrics from etcd-warden{{ with $labels.cluster }} for cluster {{ . }} in job {{ $labels.job }}{{ end }}: it may have stopped'
          description: All daemons of a cluster are down, or Prometheus cannot reach them. No other alert on its backups or maintenance works in the meantime.
          runbook: docs/reference/alerts.md#etcdwardengone
      - alert: EtcdWardenTargetDown
        expr: up{job=~"(.*[^a-z]|.*etcd)?warden.*"} == 0 or up == 0 and on (job, namespace, instance) (last_over_time(etcd_warden_scheduler_last_tick_timestamp_seconds[1d]) or group by (job, namespace, instance) (last_over_time(ALERTS{alertname=~"EtcdWardenTargetDown",alertstate="firing",job!=""}[1h])))
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: etcd-warden on {{ $labels.instance }} is down, or cannot be scraped
          description: A standby may have taken over. But if another installation has the same cluster name and job, this is the only sign that a cluster gets no backups.
          runbook: docs/reference/alerts.md#etcdwardentargetdown
      - alert: EtcdWardenBackupTooOld
        expr: time() - max by (cluster) (etcd_warden_backup_last_success_timestamp_seconds{store=""}) > on (cluster) max by (cluster) (etcd_warden_backup_max_age_seconds) or time() - min by (cluster) (etcd_warden_backup_last_success_timestamp_seconds{store=""} and on (cluster, instance) etcd_warden_finding{code="too-old"} == 1 and on (cluster, instance) etcd_warden_leader == 1)
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: The newest complete backup of cluster {{ $labels.cluster }} is {{ $value | humanizeDuration }} old
          description: The newest backup is too old. A restore would lose everything written since that backup, unless one of several stores has a newer backup.
          runbook: docs/reference/alerts.md#etcdwardenbackuptooold
      - alert: EtcdWardenNoBackup
        expr: (max by (cluster) (etcd_warden_backup_max_age_seconds) unless on (cluster) max by (cluster) (etcd_warden_backup_last_success_timestamp_seconds{store=""}) or on (cluster) max by (cluster) (etcd_warden_finding{code="no-backup"} and on (cluster, instance) etcd_warden_leader == 1) == 1) unless on (cluster) max by (cluster) (etcd_warden_finding{code="backups-unknown"} and on (cluster, instance) etcd_warden_leader == 1) == 1 or on (cluster) (max by (cluster) (ALERTS{alertname="EtcdWardenNoBackup",alertstate="firing"} offset 1s) and on (cluster) max by (cluster) (etcd_warden_finding{code="backups-unknown"} and on (cluster, instance) etcd_warden_leader == 1) == 1)
        for: 1h
        labels:
          severity: critical
        annotations:
          summary: There is no complete backup of cluster {{ $labels.cluster }}
          description: There is no complete backup. If the cluster is lost now, its data is lost, unless one of several stores has a backup.
          runbook: docs/reference/alerts.md#etcdwardennobackup
      - alert: EtcdWardenBackupsUnknown
        expr: max by (cluster) (etcd_warden_finding{code="backups-unknown"} and on (cluster, instance) etcd_warden_leader == 1) == 1
        for: 15m
        labels:
          severity: critical
        annotations:
          summary: etcd-warden cannot list the backups of cluster {{ $labels.cluster }}
          description: The backups cannot be listed. They may be intact, but this host can neither confirm nor restore them.
          runbook: docs/reference/alerts.md#etcdwardenbackupsunknown
      - alert: EtcdWardenBackupsLost
        expr: max by (cluster) (etcd_warden_finding{code="backups-lost"}) == 1
        for: 0m
        labels:
          severity: warning
        annotations:
          summary: Stored backups or changes of cluster {{ $labels.cluster }} were deleted or damaged
          description: A store has lost backups or changes that retention keeps. They were deleted or damaged. The daemon copies them from another store or takes a new backup, but the cause may remove those too.
          runbook: docs/reference/alerts.md#etcdwardenbackupslost
      - alert: EtcdWardenBackupsFail
        expr: max by (cluster) (etcd_warden_backup_consecutive_failures and on (cluster, instance) max_over_time(etcd_warden_leader[1h]) == 1) >= 3 or max by (cluster) (etcd_warden_backup_consecutive_failures and on (cluster, instance) etcd_warden_run_failed{code="backup-failed"} == 1)
        for: 0m
        labels:
          severity: warning
        annotations:
          summary: The last {{ if gt $value 1.0 }}{{ $value }} attempts{{ else }}attempt{{ end }} to back up cluster {{ $labels.cluster }} failed
          description: The last backup failed. Unless a later attempt succeeds, the newest backup will become too old.
          runbook: docs/reference/alerts.md#etcdwardenbackupsfail
      - alert: EtcdWardenBackupUnproved
        expr: time() - max by (cluster) (etcd_warden_backup_last_proved_timestamp_seconds and on (cluster, instance) etcd_warden_leader == 1) > 172800 and on (cluster) max by (cluster) (etcd_warden_backup_last_success_timestamp_seconds{store=""}) > on (cluster) max by (cluster) (etcd_warden_backup_last_proved_timestamp_seconds and on (cluster, instance) etcd_warden_leader == 1)
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: No member has confirmed a backup of cluster {{ $labels.cluster }} for {{ $value | humanizeDuration }}
          description: No backup has been proved against a member recently. A backup can be readable and still differ from the cluster. Only a hash comparison with a member detects this.
          runbook: docs/reference/alerts.md#etcdwardenbackupunproved
      - alert: EtcdWardenBackupSuspect
        expr: max by (cluster) (etcd_warden_backup_suspect and on (cluster, instance) etcd_warden_leader == 1) == 1 or on (cluster) max by (cluster) (etcd_warden_finding{code="newest-suspect"} and on (cluster, instance) etcd_warden_leader == 1) == 1
        for: 0m
        labels:
          severity: critical
        annotations:
          summary: The newest backup of cluster {{ $labels.cluster }} does not match the data on the members
          description: The newest backup is suspect. The backup is damaged, or its data differs from the members' data. A member may be corrupt.
          runbook: docs/reference/alerts.md#etcdwardenbackupsuspect
      - alert: EtcdWardenCopiesMissing
        expr: max by (cluster, store) (etcd_warden_backup_copies_missing and on (cluster, instance) etcd_warden_leader == 1) > 0
        for: 2h
        labels:
          severity: warning
        annotations:
          summary: Store {{ $labels.store }} is missing {{ $value }} backups or change log segments of cluster {{ $labels.cluster }}
          description: A store is missing recent backups. If the other stores are lost, only old backups remain.
          runbook: docs/reference/alerts.md#etcdwardencopiesmissing
      - alert: EtcdWardenVerifyFailed
        expr: max by (cluster, store) (etcd_warden_verify_failed and on (cluster, instance) etcd_warden_leader == 1) == 1 or on (cluster) max by (cluster) (etcd_warden_finding{code="verification-failed"} and on (cluster, instance) etcd_warden_leader == 1) == 1
        for: 0m
        labels:
          severity: critical
        annotations:
          summary: The newest backup of cluster {{ $labels.cluster }} in store {{ $labels.store }} is damaged
          description: The newest backup in a store is damaged. The backup's content has changed since it was written, so it cannot be restored from this store.
          runbook: docs/reference/alerts.md#etcdwardenverifyfailed
      - alert: EtcdWardenChangesVerifyFailed
        expr: max by (cluster) (etcd_warden_changes_verify_failed and on (cluster, instance) etcd_warden_leader == 1) == 1
        for: 0m
        labels:
          severity: warning
        annotations:
          summary: The change log of cluster {{ $labels.cluster }} did not pass its last verification
          description: Segments or their base backups were damaged, or segments are unreadable, unsigned, or encrypted for a missing identity.
          runbook: docs/reference/alerts.md#etcdwardenchangesverifyfailed
      - alert: EtcdWardenVerifyOverdue
        expr: time() - max by (cluster, store) (etcd_warden_verify_last_success_timestamp_seconds{level="stored"} and on (cluster, instance) etcd_warden_leader == 1) > 172800
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: No backup of cluster {{ $labels.cluster }} in store {{ $labels.store }} has been verified for {{ $value | humanizeDuration }}
          description: Damage to the backups in this store would go undetected.
          runbook: docs/reference/alerts.md#etcdwardenverifyoverdue
      - alert: EtcdWardenDrillFailed
        expr: max by (cluster, store) (etcd_warden_drill_failed and on (cluster, instance) etcd_warden_leader == 1) == 1 or on (cluster) max by (cluster) (etcd_warden_finding{code="drill-failed"} and on (cluster, instance) etcd_warden_leader == 1) == 1
        for: 0m
        labels:
          severity: critical
        annotations:
          summary: A restore drill of cluster {{ $labels.cluster }} from {{ $labels.store }} produced wrong data
          description: A restore drill produced the wrong data. A real restore from this store would not reproduce the data that was backed up.
          runbook: docs/reference/alerts.md#etcdwardendrillfailed
      - alert: EtcdWardenDrillOverdue
        expr: max by (cluster, store) (etcd_warden_drill_overdue and on (cluster, instance) etcd_warden_leader == 1) == 1 or on (cluster) max by (cluster) (etcd_warden_finding{code="drill-overdue"} and on (cluster, instance) etcd_warden_leader == 1) == 1
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: No restore drill of cluster {{ $labels.cluster }} from {{ $labels.store }} has succeeded recently
          description: No restore drill has succeeded recently. Only a drill shows that the backup, the decryption keys and the binaries work together.
          runbook: docs/reference/alerts.md#etcdwardendrilloverdue
      - alert: EtcdWardenStoreUnreachable
        expr: max by (cluster, store) (etcd_warden_store_reachable and on (cluster, instance) etcd_warden_leader == 1) == 0
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: The daemon cannot list store {{ $labels.store }} of cluster {{ $labels.cluster }}
          description: A store cannot be read. New backups go only to the other stores, which prune backups in the meantime only if they run short of space.
          runbook: docs/reference/alerts.md#etcdwardenstoreunreachable
      - alert: EtcdWardenWatchIncomplete
        expr: max by (instance) (etcd_warden_finding{code="watch-incomplete"}) == 1
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: etcd-warden on {{ $labels.instance }} cannot discover all clusters that it should watch
          description: Some watched clusters may be unknown. A store has no backups at all, or could not be listed completely, so the daemon cannot determine which clusters write to it.
          runbook: docs/reference/alerts.md#etcdwardenwatchincomplete
      - alert: EtcdWardenChangesBehind
        expr: max by (cluster) (etcd_warden_changes_lag_seconds and on (cluster, instance) etcd_warden_leader == 1) and on (cluster) max by (cluster) (etcd_warden_finding{code="changes-behind"}) == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The latest restorable point in time of cluster {{ $labels.cluster }} is {{ $value | humanizeDuration }} old
          description: The change log is not reaching the stores. If the cluster is lost now, the changes that have not reached a store may be lost with it.
          runbook: docs/reference/alerts.md#etcdwardenchangesbehind
      - alert: EtcdWardenGenerationUnaccepted
        expr: max by (cluster) (etcd_warden_generation_unaccepted and on (cluster, instance) etcd_warden_leader == 1) == 1 or on (cluster) max by (cluster) (etcd_warden_finding{code="generation-unaccepted"} and on (cluster, instance) etcd_warden_leader == 1) == 1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: The history of cluster {{ $labels.cluster }} does not continue from its earlier backups
          description: The cluster's history does not continue from its earlier backups. The endpoints point to a different cluster, or the cluster was restored or emptied. etcd-warden prunes no old backups until you accept the change.
          runbook: docs/reference/alerts.md#etcdwardengenerationunaccepted
      - alert: EtcdWardenDiskFull
        expr: max by (cluster) (etcd_warden_disk_full and on (cluster, instance) etcd_warden_leader == 1) == 1
        for: 0m
        labels:
          severity: critical
        annotations:
          summary: There is no space for backups of cluster {{ $labels.cluster }}
          description: The last backup failed because a disk was full.
          runbook: docs/reference/alerts.md#etcdwardendiskfull
      - alert: EtcdWardenRetentionFails
        expr: sum by (instance) (increase(etcd_warden_jobs_total{verb="prune",outcome!="ok"}[1d])) > 0 or max by (instance) (etcd_warden_finding{code="retention-failed"}) == 1
        for: 0m
        labels:
          severity: warning
        annotations:
          summary: The daemon cannot prune old backups
          description: Old backups or changes could not be removed. The store grows until it is full.
          runbook: docs/reference/alerts.md#etcdwardenretentionfails
      - alert: EtcdWardenMessagesFail
        expr: sum by (instance, receiver) (increase(etcd_warden_messages_total{outcome="failed"}[6h])) >= 3 unless sum by (instance, receiver) (increase(etcd_warden_messages_total{outcome="ok"}[6h])) > 0
        for: 0m
        labels:
          severity: warning
        annotations:
          summary: etcd-warden cannot deliver notifications to {{ $labels.receiver }}
          description: All notifications in the last six hours failed. This receiver would not notify you of failed backups.
          runbook: docs/reference/alerts.md#etcdwardenmessagesfail
      - alert: EtcdWardenReloadRefused
        expr: etcd_warden_config_reload_failed == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The new etcd-warden configuration is invalid, so the daemon still uses the old one
          description: The daemon would fail to restart with the new configuration.
          runbook: docs/reference/alerts.md#etcdwardenreloadrefused
      - alert: EtcdWardenSchedulerStuck
        expr: time() - etcd_warden_scheduler_last_tick_timestamp_seconds > 300 or ignoring (code, verdict) etcd_warden_finding{code="scheduler-stuck"} == 1
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: The etcd-warden scheduler has stopped
          description: The scheduler has stopped. The daemon responds to requests, but takes no backups.
          runbook: docs/reference/alerts.md#etcdwardenschedulerstuck
  - name: etcd-warden-maintenance
    rules:
      - alert: EtcdWardenNoQuorum
        expr: max by (cluster) (etcd_warden_finding{code="no-quorum"} and on (cluster, instance) etcd_warden_leader == 1) == 1 or on (cluster) (max by (cluster) (ALERTS{alertname="EtcdWardenNoQuorum",alertstate="firing"} offset 1s) and on (cluster) max by (cluster) (etcd_warden_finding{code="cluster-unreachable"} and on (cluster, instance) etcd_warden_leader == 1) == 1)
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: Cluster {{ $labels.cluster }} has no quorum, or no member responds
          description: The cluster has no quorum. Without a majority of its members, etcd rejects writes.
          runbook: docs/reference/alerts.md#etcdwardennoquorum
      - alert: EtcdWardenClusterUnreachable
        expr: max by (cluster) (etcd_warden_finding{code="cluster-unreachable"} and on (cluster, instance) etcd_warden_leader == 1) == 1
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: etcd-warden cannot query cluster {{ $labels.cluster }}, so it gets no backups; etcd may be healthy
          description: The cluster cannot be queried. Backups and maintenance have stopped. etcd itself may be healthy.
          runbook: docs/reference/alerts.md#etcdwardenclusterunreachable
      - alert: EtcdWardenMemberDown
        expr: max by (cluster) (etcd_warden_finding{code="member-down"} and on (cluster, instance) etcd_warden_leader == 1) == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: A member of cluster {{ $labels.cluster }} is down
          description: A member is down. The cluster is available, but tolerates fewer failures.
          runbook: docs/reference/alerts.md#etcdwardenmemberdown
      - alert: EtcdWardenQuotaNear
        expr: max by (cluster) ((etcd_warden_etcd_quota_share > 0.95 unless on (cluster, instance) ((etcd_warden_etcd_quota_share < 0.99 and on (cluster, instance) etcd_warden_etcd_db_in_use_bytes <= on (cluster, instance) group_left () 0.95 * max by (cluster, instance) (etcd_warden_etcd_quota_bytes) and on (cluster, instance) sum by (cluster, instance) (etcd_warden_etcd_members) <= 2 or etcd_warden_etcd_quota_bytes{source="default"} or etcd_warden_etcd_alarms{alarm="nospace"} > 0 unless on (cluster) ALERTS{alertname="EtcdWardenQuotaNear",alertstate="firing"} offset 1s) unless on (cluster, instance) etcd_warden_finding{code="quota-near"} == 1)) and on (cluster, instance) etcd_warden_leader == 1) or max by (cluster) (etcd_warden_finding{code="quota-near"} and on (cluster, instance) etcd_warden_leader == 1) == 1 unless on (cluster) etcd_warden_etcd_quota_share
        for: 10m
        labels:
          severity: critical
        annotations:
          summary: Cluster {{ $labels.cluster }} uses {{ $value | humanizePercentage }} of its quota
          description: A member has almost reached its quota. When the database reaches the quota, etcd rejects writes.
          runbook: docs/reference/alerts.md#etcdwardenquotanear
      - alert: EtcdNoSpace
        expr: max by (cluster) (etcd_warden_etcd_alarms{alarm="nospace"} and on (cluster, instance) etcd_warden_leader == 1) > 0 or on (cluster) max by (cluster) (etcd_warden_finding{code="no-space"} and on (cluster, instance) etcd_warden_leader == 1) == 1
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: Cluster {{ $labels.cluster }} is out of space and accepts no writes
          description: The NOSPACE alarm is active. Once a member has reached its quota, etcd rejects writes until the alarm is disarmed, even after space was freed.
          runbook: docs/reference/alerts.md#etcdnospace
      - alert: EtcdCorrupt
        expr: max by (cluster) (etcd_warden_etcd_alarms{alarm="corrupt"} and on (cluster, instance) etcd_warden_leader == 1) > 0 or on (cluster) max by (cluster) (etcd_warden_finding{code="corrupt-alarm"} and on (cluster, instance) etcd_warden_leader == 1) == 1
        for: 0m
        labels:
          severity: critical
        annotations:
          summary: etcd detected inconsistent data between the members of cluster {{ $labels.cluster }}
          description: The CORRUPT alarm is active. Members have different data, so etcd rejects writes and grants no leases.
          runbook: docs/reference/alerts.md#etcdcorrupt
      - alert: EtcdMembersDisagree
        expr: max by (cluster) (etcd_warden_members_disagree and on (cluster, instance) etcd_warden_leader == 1) == 1 or on (cluster) max by (cluster) (etcd_warden_finding{code="members-disagree"} and on (cluster, instance) etcd_warden_leader == 1) == 1
        for: 0m
        labels:
          severity: critical
        annotations:
          summary: The members of cluster {{ $labels.cluster }} have different data
          description: Members have different data. A member is corrupt, so clients get inconsistent responses. etcd itself may not have detected this yet.
          runbook: docs/reference/alerts.md#etcdmembersdisagree
      - alert: EtcdQuotaSoonReached
        expr: min by (cluster) (etcd_warden_etcd_quota_reached_timestamp_seconds) - time() < 259200
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: Cluster {{ $labels.cluster }} will reach its quota {{ if gt $value 0.0 }}in {{ $value | humanizeDuration }}{{ else }}at any moment{{ end }}
          description: A member will reach its quota soon. When the database reaches the quota, etcd rejects writes.
          runbook: docs/reference/alerts.md#etcdquotasoonreached
      - alert: EtcdFullOfLiveData
        expr: max by (cluster) (etcd_warden_etcd_quota_share and on (cluster, instance) etcd_warden_leader == 1) and on (cluster) max by (cluster) (etcd_warden_finding{code="full-of-data"}) == 1
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: Cluster {{ $labels.cluster }} uses {{ $value | humanizePercentage }} of its quota, and defragmentation cannot help
          description: The database is nearly full, and defragmentation alone will not help. Keys and their history occupy almost the entire file, so only less data or a larger quota frees up space.
          runbook: docs/reference/alerts.md#etcdfulloflivedata
      - alert: EtcdLiveDataGrows
        expr: max by (cluster) (etcd_warden_finding{code="live-data-grows"} and on (cluster, instance) etcd_warden_leader == 1) == 1
        for: 0m
        labels:
          severity: warning
        annotations:
          summary: Live data is filling the quota of cluster {{ $labels.cluster }}
          description: Live data is filling the quota. Neither compaction nor defragmentation frees live keys. At the quota, etcd rejects writes.
          runbook: docs/reference/alerts.md#etcdlivedatagrows
      - alert: EtcdWardenMaintenanceFails
        expr: max by (cluster) (etcd_warden_finding{code="maintenance-failed"} and on (cluster, instance) etcd_warden_leader == 1) == 1 or max by (cluster) ((increase(etcd_warden_maintenance_rounds_total{outcome="failed"}[15m]) > 0 or etcd_warden_maintenance_refused{rule="backing-off"} == 1) and on (cluster, instance) etcd_warden_leader == 1)
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: The maintenance of cluster {{ $labels.cluster }} keeps failing
          description: The last maintenance round failed. Without compaction and defragmentation, the database can reach its quota.
          runbook: docs/reference/alerts.md#etcdwardenmaintenancefails
      - alert: EtcdWardenMaintenanceRefused
        expr: max by (cluster, rule) (etcd_warden_maintenance_refused{rule!~"not-needed|nothing-to-gain|done|cooldown|outside-window|kubernetes-compacts|etcd-compacts|compaction-off|no-time-known|keeps-everything|not-armed"} and on (cluster, instance) etcd_warden_leader == 1) == 1
        for: 1d
        labels:
          severity: warning
        annotations:
          summary: The rule {{ $labels.rule }} has blocked maintenance of cluster {{ $labels.cluster }} for a day
          description: A safety rule blocks maintenance. Maintenance is due, and until it runs, the database grows toward its quota.
          runbook: docs/reference/alerts.md#etcdwardenmaintenancerefused
  - name: etcd-warden-runs
    rules:
      - alert: EtcdWardenRunCopiesMissing
        expr: max by (cluster) (etcd_warden_run_failed{code="copies-missing"}) == 1
        for: 2h
        labels:
          severity: warning
        annotations:
          summary: A store lacks backups of cluster {{ $labels.cluster }}, or cannot be listed
          description: The last run could not bring every store up to date.
          runbook: docs/reference/alerts.md#etcdwardenruncopiesmissing
      - alert: EtcdWardenRunMaintenanceFailed
        expr: max by (cluster) (etcd_warden_run_failed{code="maintenance-failed"}) == 1
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: The maintenance of cluster {{ $labels.cluster }} failed in the last run
          description: The last maintenance round failed. Without compaction and defragmentation, the database can reach its quota.
          runbook: docs/reference/alerts.md#etcdwardenrunmaintenancefailed
      - alert: EtcdWardenRunMaintenanceRefused
        expr: max by (cluster) (etcd_warden_run_failed{code="maintenance-refused"}) == 1
        for: 1d
        labels:
          severity: warning
        annotations:
          summary: A safety rule has blocked the maintenance of cluster {{ $labels.cluster }} for a day
          description: A safety rule blocks maintenance. Maintenance is due, and until it runs, the database grows toward its quota.
          runbook: docs/reference/alerts.md#etcdwardenrunmaintenancerefused
      - alert: EtcdWardenRunVerifyFailed
        expr: max by (cluster) (etcd_warden_run_failed{code="verification-failed"}) == 1
        for: 0m
        labels:
          severity: warning
        annotations:
          summary: A stored backup of cluster {{ $labels.cluster }} is damaged or unreadable
          description: A run could not verify a stored backup. It may have replaced that copy from another store.
          runbook: docs/reference/alerts.md#etcdwardenrunverifyfailed
      - alert: EtcdWardenRunRetentionFails
        expr: max by (cluster) (etcd_warden_run_failed{code="retention-failed"}) == 1
        for: 0m
        labels:
          severity: warning
        annotations:
          summary: The last run could not prune old backups of cluster {{ $labels.cluster }}
          description: Old backups or changes could not be removed. The store grows until it is full.
          runbook: docs/reference/alerts.md#etcdwardenrunretentionfails
  - name: etcd
    rules:
      - alert: EtcdNoLeader
        expr: max by (job) (etcd_server_has_leader{job=~".*etcd.*",job!~".*warden.*"} unless on (job, instance) etcd_mvcc_db_total_size_in_bytes{job=~".*etcd.*",job!~".*warden.*"} == 0) == 0 or count by (job) ((up{job=~".*etcd.*",job!~".*warden.*"} unless on (job, instance) (max_over_time(up{job=~".*etcd.*",job!~".*warden.*"}[1d]) == 1 unless on (job, instance) last_over_time(etcd_server_has_leader{job=~".*etcd.*",job!~".*warden.*"}[1d]) unless on (job) (last_over_time(etcd_server_has_leader{job=~".*etcd.*",job!~".*warden.*"}[1d]) unless on (job, instance) max_over_time(up{job=~".*etcd.*",job!~".*warden.*"}[1d]) == 1)) unless on (job) (max_over_time(up{job=~".*etcd.*",job!~".*warden.*"}[1d]) == 1 unless on (job) (last_over_time(etcd_server_has_leader{job=~".*etcd.*",job!~".*warden.*"}[1d]) or group by (job) (last_over_time(ALERTS{alertname=~"EtcdNoLeader|EtcdInsufficientMembers|EtcdMemberDown|EtcdNotScraped",alertstate="firing",job!=""}[1h]))))) == 0) unless on (job) max by (job) (etcd_server_has_leader{job=~".*etcd.*",job!~".*warden.*"}) == 1 unless on (job) (max by (job) (up{job=~".*etcd.*",job!~".*warden.*"} unless on (job, instance) (max_over_time(up{job=~".*etcd.*",job!~".*warden.*"}[1d]) == 1 unless on (job, instance) last_over_time(etcd_server_has_leader{job=~".*etcd.*",job!~".*warden.*"}[1d]) unless on (job) (last_over_time(etcd_server_has_leader{job=~".*etcd.*",job!~".*warden.*"}[1d]) unless on (job, instance) max_over_time(up{job=~".*etcd.*",job!~".*warden.*"}[1d]) == 1)) unless on (job) (max_over_time(up{job=~".*etcd.*",job!~".*warden.*"}[1d]) == 1 unless on (job) (last_over_time(etcd_server_has_leader{job=~".*etcd.*",job!~".*warden.*"}[1d]) or group by (job) (last_over_time(ALERTS{alertname=~"EtcdNoLeader|EtcdInsufficientMembers|EtcdMemberDown|EtcdNotScraped",alertstate="firing",job!=""}[1h]))))) == 0 and on () etcd_warden_etcd_quorum unless on () ((etcd_warden_etcd_quorum or etcd_warden_leader or etcd_warden_etcd_leader_changes_total or ALERTS{alertname="EtcdWardenGone",cluster!=""} offset 1s or (last_over_time(etcd_warden_leader[1d]) or last_over_time(etcd_warden_etcd_quorum[1d])) unless on (cluster) ((last_over_time(etcd_warden_leader[1d]) or last_over_time(etcd_warden_etcd_quorum[1d])) and on (job, namespace) etcd_warden_build_info unless on (job, instance) up == 0)) unless on (cluster) ((etcd_warden_etcd_quorum == 1 unless on (instance) time() - etcd_warden_scheduler_last_tick_timestamp_seconds > 180) unless on (cluster) (etcd_warden_etcd_quorum == 0 unless on (cluster, instance) etcd_warden_leader == 0))))
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: '{{ $labels.job }} has no leader and accepts no writes, or no member can be scraped'
          description: The cluster has no quorum. Without a majority of its members, etcd rejects writes.
          runbook: docs/reference/alerts.md#etcdnoleader
      - alert: EtcdInsufficientMembers
        expr: sum by (job) (up{job=~".*etcd.*",job!~".*warden.*"} unless on (job, instance) (max_over_time(up{job=~".*etcd.*",job!~".*warden.*"}[1d]) == 1 unless on (job, instance) last_over_time(etcd_server_has_leader{job=~".*etcd.*",job!~".*warden.*"}[1d]) unless on (job) (last_over_time(etcd_server_has_leader{job=~".*etcd.*",job!~".*warden.*"}[1d]) unless on (job, instance) max_over_time(up{job=~".*etcd.*",job!~".*warden.*"}[1d]) == 1)) unless on (job) (max_over_time(up{job=~".*etcd.*",job!~".*warden.*"}[1d]) == 1 unless on (job) (last_over_time(etcd_server_has_leader{job=~".*etcd.*",job!~".*warden.*"}[1d]) or group by (job) (last_over_time(ALERTS{alertname=~"EtcdNoLeader|EtcdInsufficientMembers|EtcdMemberDown|EtcdNotScraped",alertstate="firing",job!=""}[1h]))))) < (count by (job) (up{job=~".*etcd.*",job!~".*warden.*"} unless on (job, instance) (max_over_time(up{job=~".*etcd.*",job!~".*warden.*"}[1d]) == 1 unless on (job, instance) last_over_time(etcd_server_has_leader{job=~".*etcd.*",job!~".*warden.*"}[1d]) unless on (job) (last_over_time(etcd_server_has_leader{job=~".*etcd.*",job!~".*warden.*"}[1d]) unless on (job, instance) max_over_time(up{job=~".*etcd.*",job!~".*warden.*"}[1d]) == 1)) unless on (job) (max_over_time(up{job=~".*etcd.*",job!~".*warden.*"}[1d]) == 1 unless on (job) (last_over_time(etcd_server_has_leader{job=~".*etcd.*",job!~".*warden.*"}[1d]) or group by (job) (last_over_time(ALERTS{alertname=~"EtcdNoLeader|EtcdInsufficientMembers|EtcdMemberDown|EtcdNotScraped",alertstate="firing",job!=""}[1h]))))) + 1) / 2 unless on (job) (max by (job) (up{job=~".*etcd.*",job!~".*warden.*"} unless on (job, instance) (max_over_time(up{job=~".*etcd.*",job!~".*warden.*"}[1d]) == 1 unless on (job, instance) last_over_time(etcd_server_has_leader{job=~".*etcd.*",job!~".*warden.*"}[1d]) unless on (job) (last_over_time(etcd_server_has_leader{job=~".*etcd.*",job!~".*warden.*"}[1d]) unless on (job, instance) max_over_time(up{job=~".*etcd.*",job!~".*warden.*"}[1d]) == 1)) unless on (job) (max_over_time(up{job=~".*etcd.*",job!~".*warden.*"}[1d]) == 1 unless on (job) (last_over_time(etcd_server_has_leader{job=~".*etcd.*",job!~".*warden.*"}[1d]) or group by (job) (last_over_time(ALERTS{alertname=~"EtcdNoLeader|EtcdInsufficientMembers|EtcdMemberDown|EtcdNotScraped",alertstate="firing",job!=""}[1h]))))) == 0 and on () etcd_warden_etcd_quorum unless on () ((etcd_warden_etcd_quorum or etcd_warden_leader or etcd_warden_etcd_leader_changes_total or ALERTS{alertname="EtcdWardenGone",cluster!=""} offset 1s or (last_over_time(etcd_warden_leader[1d]) or last_over_time(etcd_warden_etcd_quorum[1d])) unless on (cluster) ((last_over_time(etcd_warden_leader[1d]) or last_over_time(etcd_warden_etcd_quorum[1d])) and on (job, namespace) etcd_warden_build_info unless on (job, instance) up == 0)) unless on (cluster) ((etcd_warden_etcd_quorum == 1 unless on (instance) time() - etcd_warden_scheduler_last_tick_timestamp_seconds > 180) unless on (cluster) (etcd_warden_etcd_quorum == 0 unless on (cluster, instance) etcd_warden_leader == 0))))
        for: 3m
        labels:
          severity: critical
        annotations:
          summary: Only {{ $value }} members of {{ $labels.job }} can be scraped
          description: The cluster has no quorum. Without a majority of its members, etcd rejects writes.
          runbook: docs/reference/alerts.md#etcdinsufficientmembers
      - alert: EtcdMemberDown
        expr: (up{job=~".*etcd.*",job!~".*warden.*"} unless on (job, instance) (max_over_time(up{job=~".*etcd.*",job!~".*warden.*"}[1d]) == 1 unless on (job, instance) last_over_time(etcd_server_has_leader{job=~".*etcd.*",job!~".*warden.*"}[1d]) unless on (job) (last_over_time(etcd_server_has_leader{job=~".*etcd.*",job!~".*warden.*"}[1d]) unless on (job, instance) max_over_time(up{job=~".*etcd.*",job!~".*warden.*"}[1d]) == 1)) unless on (job) (max_over_time(up{job=~".*etcd.*",job!~".*warden.*"}[1d]) == 1 unless on (job) (last_over_time(etcd_server_has_leader{job=~".*etcd.*",job!~".*warden.*"}[1d]) or group by (job) (last_over_time(ALERTS{alertname=~"EtcdNoLeader|EtcdInsufficientMembers|EtcdMemberDown|EtcdNotScraped",alertstate="firing",job!=""}[1h]))))) == 0 unless on (job) (max by (job) (up{job=~".*etcd.*",job!~".*warden.*"} unless on (job, instance) (max_over_time(up{job=~".*etcd.*",job!~".*warden.*"}[1d]) == 1 unless on (job, instance) last_over_time(etcd_server_has_leader{job=~".*etcd.*",job!~".*warden.*"}[1d]) unless on (job) (last_over_time(etcd_server_has_leader{job=~".*etcd.*",job!~".*warden.*"}[1d]) unless on (job, instance) max_over_time(up{job=~".*etcd.*",job!~".*warden.*"}[1d]) == 1)) unless on (job) (max_over_time(up{job=~".*etcd.*",job!~".*warden.*"}[1d]) == 1 unless on (job) (last_over_time(etcd_server_has_leader{job=~".*etcd.*",job!~".*warden.*"}[1d]) or group by (job) (last_over_time(ALERTS{alertname=~"EtcdNoLeader|EtcdInsufficientMembers|EtcdMemberDown|EtcdNotScraped",alertstate="firing",job!=""}[1h]))))) == 0 and on () etcd_warden_etcd_quorum unless on () ((etcd_warden_etcd_quorum or etcd_warden_leader or etcd_warden_etcd_leader_changes_total or ALERTS{alertname="EtcdWardenGone",cluster!=""} offset 1s or (last_over_time(etcd_warden_leader[1d]) or last_over_time(etcd_warden_etcd_quorum[1d])) unless on (cluster) ((last_over_time(etcd_warden_leader[1d]) or last_over_time(etcd_warden_etcd_quorum[1d])) and on (job, namespace) etcd_warden_build_info unless on (job, instance) up == 0)) unless on (cluster) ((etcd_warden_etcd_quorum == 1 unless on (instance) time() - etcd_warden_scheduler_last_tick_timestamp_seconds > 180) unless on (cluster) (etcd_warden_etcd_quorum == 0 unless on (cluster, instance) etcd_warden_leader == 0))))
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.instance }} of {{ $labels.job }} is down, or cannot be scraped'
          description: A member is down. The cluster is available, but tolerates fewer failures.
          runbook: docs/reference/alerts.md#etcdmemberdown
      - alert: EtcdNotScraped
        expr: (max by (job) (up{job=~".*etcd.*",job!~".*warden.*"} unless on (job, instance) (max_over_time(up{job=~".*etcd.*",job!~".*warden.*"}[1d]) == 1 unless on (job, instance) last_over_time(etcd_server_has_leader{job=~".*etcd.*",job!~".*warden.*"}[1d]) unless on (job) (last_over_time(etcd_server_has_leader{job=~".*etcd.*",job!~".*warden.*"}[1d]) unless on (job, instance) max_over_time(up{job=~".*etcd.*",job!~".*warden.*"}[1d]) == 1)) unless on (job) (max_over_time(up{job=~".*etcd.*",job!~".*warden.*"}[1d]) == 1 unless on (job) (last_over_time(etcd_server_has_leader{job=~".*etcd.*",job!~".*warden.*"}[1d]) or group by (job) (last_over_time(ALERTS{alertname=~"EtcdNoLeader|EtcdInsufficientMembers|EtcdMemberDown|EtcdNotScraped",alertstate="firing",job!=""}[1h]))))) == 0 and on () etcd_warden_etcd_quorum unless on () ((etcd_warden_etcd_quorum or etcd_warden_leader or etcd_warden_etcd_leader_changes_total or ALERTS{alertname="EtcdWardenGone",cluster!=""} offset 1s or (last_over_time(etcd_warden_leader[1d]) or last_over_time(etcd_warden_etcd_quorum[1d])) unless on (cluster) ((last_over_time(etcd_warden_leader[1d]) or last_over_time(etcd_warden_etcd_quorum[1d])) and on (job, namespace) etcd_warden_build_info unless on (job, instance) up == 0)) unless on (cluster) ((etcd_warden_etcd_quorum == 1 unless on (instance) time() - etcd_warden_scheduler_last_tick_timestamp_seconds > 180) unless on (cluster) (etcd_warden_etcd_quorum == 0 unless on (cluster, instance) etcd_warden_leader == 0))))
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: 'Prometheus cannot scrape any member of {{ $labels.job }}: check the scraping, and whether etcd is running'
          description: No daemon reports a lost quorum, so the fault is probably in the scraping. But the job may belong to a cluster that no daemon reports, and that cluster may be down. Meanwhile, the alerts on etcd metrics cannot fire.
          runbook: docs/reference/alerts.md#etcdnotscraped
      - alert: EtcdLeaderChanges
        expr: increase(max by (job) (etcd_server_leader_changes_seen_total{job=~".*etcd.*",job!~".*warden.*"})[15m:1m]) >= 4
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The leader of {{ $labels.job }} changed {{ $value | humanize }} times in 15 minutes
          description: The leader keeps changing. Each leader election blocks all writes for a second or more, and requests fail.
          runbook: docs/reference/alerts.md#etcdleaderchanges
      - alert: EtcdSlowFsync
        expr: histogram_quantile(0.99, sum by (job, instance, le) (rate(etcd_disk_wal_fsync_duration_seconds_bucket{job=~".*etcd.*",job!~".*warden.*"}[5m]))) > 0.1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: WAL fsync on {{ $labels.instance }} takes {{ $value | humanizeDuration }}
          description: Every write waits for the disk. Latencies of half a second or more cause leader elections.
          runbook: docs/reference/alerts.md#etcdslowfsync
      - alert: EtcdSlowCommit
        expr: histogram_quantile(0.99, sum by (job, instance, le) (rate(etcd_disk_backend_commit_duration_seconds_bucket{job=~".*etcd.*",job!~".*warden.*"}[5m]))) > 0.25
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: Database commits on {{ $labels.instance }} take {{ $value | humanizeDuration }}
          description: The disk is slow, or the database is large and fragmented.
          runbook: docs/reference/alerts.md#etcdslowcommit
      - alert: EtcdFailedProposals
        expr: sum by (job) (rate(etcd_server_proposals_failed_total{job=~".*etcd.*",job!~".*warden.*"}[15m])) > 0.1
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.job }} has {{ $value | humanize }} failed proposals per second'
          description: Writes fail because they are not accepted by a majority of the members.
          runbook: docs/reference/alerts.md#etcdfailedproposals
      - alert: EtcdSlowPeers
        expr: histogram_quantile(0.99, sum by (job, instance, To, le) (rate(etcd_network_peer_round_trip_time_seconds_bucket{job=~".*etcd.*",job!~".*warden.*"}[5m]))) > 0.15 unless on (job) (min by (job) (min_over_time(up{job=~".*etcd.*",job!~".*warden.*"}[10m])) == 0)
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: The round trip from {{ $labels.instance }} to member {{ $labels.To }} takes {{ $value | humanizeDuration }}
          description: The network between two members is slow, or one of them is overloaded.
          runbook: docs/reference/alerts.md#etcdslowpeers
      - alert: EtcdRequestsFail
        expr: sum by (job, grpc_service, grpc_method) (rate(grpc_server_handled_total{job=~".*etcd.*",job!~".*warden.*",grpc_type!~".*_stream",grpc_service!~"v3lockpb.Lock|v3electionpb.Election",grpc_code=~"Unknown|ResourceExhausted|Internal|Unavailable|DataLoss|DeadlineExceeded"}[5m]) or rate(grpc_server_handled_total{job=~".*etcd.*",job!~".*warden.*",grpc_type!~".*_stream",grpc_service="etcdserverpb.KV",grpc_code="FailedPrecondition"}[5m])) / sum by (job, grpc_service, grpc_method) (rate(grpc_server_handled_total{job=~".*etcd.*",job!~".*warden.*"}[5m])) > 0.05
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: '{{ $value | humanizePercentage }} of {{ $labels.grpc_method }} requests to {{ $labels.job }} fail'
          description: etcd could not serve these requests. Streams, locks and elections do not count, and neither does a login while authentication is off.
          runbook: docs/reference/alerts.md#etcdrequestsfail
      - alert: EtcdSlowRequests
        expr: histogram_quantile(0.99, sum by (job, instance, grpc_method, le) (rate(grpc_server_handling_seconds_bucket{job=~".*etcd.*",job!~".*warden.*",grpc_type="unary",grpc_service!~"v3lockpb.Lock|v3electionpb.Election",grpc_method!~"Defragment|HashKV|Hash"}[5m]))) > 0.5
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.grpc_method }} takes {{ $value | humanizeDuration }} on {{ $labels.instance }}'
          description: Clients have to wait for these responses. This alert requires etcd to run with `--metrics=extensive`.
          runbook: docs/reference/alerts.md#etcdslowrequests
      - alert: EtcdQuotaNear
        expr: etcd_mvcc_db_total_size_in_bytes{job=~".*etcd.*",job!~".*warden.*"} / on (job, instance) etcd_server_quota_backend_bytes{job=~".*etcd.*",job!~".*warden.*"} > 0.95 unless (etcd_mvcc_db_total_size_in_use_in_bytes{job=~".*etcd.*",job!~".*warden.*"} / on (job, instance) etcd_server_quota_backend_bytes{job=~".*etcd.*",job!~".*warden.*"} <= 0.95 and etcd_mvcc_db_total_size_in_bytes{job=~".*etcd.*",job!~".*warden.*"} / on (job, instance) etcd_server_quota_backend_bytes{job=~".*etcd.*",job!~".*warden.*"} < 0.99 and on (job) count by (job) (up{job=~".*etcd.*",job!~".*warden.*"}) <= 2)
        for: 10m
        labels:
          severity: critical
        annotations:
          summary: '{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its quota'
          description: A member has almost reached its quota. When the database reaches the quota, etcd rejects writes.
          runbook: docs/reference/alerts.md#etcdquotanear
      - alert: EtcdBadRelease
        expr: count by (job, server_version) (etcd_server_version{job=~".*etcd.*",job!~".*warden.*",server_version=~"3[.]4[.][0-3]|3[.]5[.][0-5]"}) > 0
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.job }} runs etcd {{ $labels.server_version }}, which may lose data'
          description: This etcd release can lose data. After a crash, a member's data can differ from the rest of the cluster without raising an alarm.
          runbook: docs/reference/alerts.md#etcdbadrelease
  - name: etcd-warden-doctor
    rules:
      - alert: EtcdCertificateExpired
        expr: min by (cluster, certificate) (etcd_warden_certificate_expires_timestamp_seconds) <= time()
        for: 0m
        labels:
          severity: critical
        annotations:
          summary: A certificate of cluster {{ $labels.cluster }} has expired ({{ $labels.certificate }})
          description: A certificate has expired. Clients or other members reject new connections. Open connections last until the next restart or network error.
          runbook: docs/reference/alerts.md#etcdcertificateexpired
      - alert: EtcdCertificateExpiresVerySoon
        expr: (min by (cluster, certificate) (etcd_warden_certificate_expires_timestamp_seconds{certificate!="ca"}) - time() < 691200 or min by (cluster, certificate) (etcd_warden_certificate_expires_timestamp_seconds{certificate="ca"}) - time() < 3974400) and on (cluster) max by (cluster) (etcd_warden_finding{code="certificate-expires-very-soon"}) == 1 unless min by (cluster, certificate) (etcd_warden_certificate_expires_timestamp_seconds) <= time()
        for: 0m
        labels:
          severity: critical
        annotations:
          summary: A certificate of cluster {{ $labels.cluster }} expires in {{ $value | humanizeDuration }} ({{ $labels.certificate }})
          description: A certificate expires very soon. Once it expires, clients or other members reject new connections.
          runbook: docs/reference/alerts.md#etcdcertificateexpiresverysoon
      - alert: EtcdCertificateExpiresSoon
        expr: (min by (cluster, certificate) (etcd_warden_certificate_expires_timestamp_seconds{certificate!="ca"}) - time() < 2678400 or min by (cluster, certificate) (etcd_warden_certificate_expires_timestamp_seconds{certificate="ca"}) - time() < 15638400) and on (cluster) max by (cluster) (etcd_warden_finding{code="certificate-expires-soon"}) == 1 unless ((min by (cluster, certificate) (etcd_warden_certificate_expires_timestamp_seconds{certificate!="ca"}) - time() < 691200 or min by (cluster, certificate) (etcd_warden_certificate_expires_timestamp_seconds{certificate="ca"}) - time() < 3974400) and on (cluster) max by (cluster) (etcd_warden_finding{code="certificate-expires-very-soon"}) == 1) unless min by (cluster, certificate) (etcd_warden_certificate_expires_timestamp_seconds) <= time()
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: A certificate of cluster {{ $labels.cluster }} expires in {{ $value | humanizeDuration }} ({{ $labels.certificate }})
          description: A certificate expires soon. Any automatic renewal should have happened by now. Once the certificate expires, clients or other members reject new connections.
          runbook: docs/reference/alerts.md#etcdcertificateexpiressoon
      - alert: EtcdWardenLeaderChanges
        expr: max by (cluster) (increase(etcd_warden_etcd_leader_changes_total[1h])) >= 4
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The leader of cluster {{ $labels.cluster }} changed {{ $value | humanize }} times in an hour
          description: The leader keeps changing. Each leader election blocks all writes for a second or more, and requests fail.
          runbook: docs/reference/alerts.md#etcdwardenleaderchanges
      - alert: EtcdWardenBadRelease
        expr: max by (cluster) (etcd_warden_finding{code="release-loses-data"} and on (cluster, instance) etcd_warden_leader == 1) == 1
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: Cluster {{ $labels.cluster }} runs an etcd release that may lose data
          description: This etcd release can lose data. After a crash, a member's data can differ from the rest of the cluster without raising an alarm.
          runbook: docs/reference/alerts.md#etcdwardenbadrelease
      - alert: EtcdDoctorClusterSplit
        expr: max by (cluster) (etcd_warden_finding{code="cluster-split"}) == 1
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: 'Cluster {{ $labels.cluster }}: the hosts in `initial-cluster` run as separate clusters'
          description: The hosts in `initial-cluster` run as separate clusters. An etcd that has data ignores `initial-cluster`, as when its package has started it before it was configured. Each host accepts writes, and clients see different data.
          runbook: docs/reference/findings.md#cluster-split
      - alert: EtcdDoctorForceNewClusterSet
        expr: max by (cluster) (etcd_warden_finding{code="force-new-cluster-set"}) == 1
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: 'Cluster {{ $labels.cluster }}: a member will start with --force-new-cluster'
          description: A member will start with --force-new-cluster. At every start with this flag, etcd removes all other members from its member list and continues alone. The other members then form a second cluster with different data, or lose their quorum.
          runbook: docs/reference/findings.md#force-new-cluster-set
      - alert: EtcdDoctorDataDirChanges
        expr: max by (cluster) (etcd_warden_finding{code="data-dir-changes"}) == 1
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: 'Cluster {{ $labels.cluster }}: a member will use a different data directory after a restart'
          description: A member will use a different data directory after a restart. If that directory is empty or old, the member fails to start, or starts without its current data.
          runbook: docs/reference/findings.md#data-dir-changes
      - alert: EtcdDoctorMemberDiskLow
        expr: max by (cluster) (etcd_warden_finding{code="member-disk-low"}) == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Cluster {{ $labels.cluster }}: a member's disk has no room for the next WAL files"
          description: A member's disk has no room for the next WAL files. etcd exits if it cannot allocate a WAL file. Neither compaction nor defragmentation shrinks the WAL.
          runbook: docs/reference/findings.md#member-disk-low
      - alert: EtcdDoctorMemberDiskFilling
        expr: max by (cluster) (etcd_warden_finding{code="member-disk-filling"}) == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Cluster {{ $labels.cluster }}: a member's disk is filling up"
          description: A member's disk is filling up. etcd exits when its disk is full. It keeps all WAL files since its last raft snapshot, whatever the size of the database.
          runbook: docs/reference/findings.md#member-disk-filling
      - alert: EtcdDoctorRecoveryUnfinished
        expr: max by (cluster) (etcd_warden_finding{code="recovery-unfinished"}) == 1
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: 'Cluster {{ $labels.cluster }}: a recovery on this host is unfinished'
          description: A recovery on this host is unfinished. Until it ends, `recover` can keep etcd and its clients stopped, or etcd on a private port.
          runbook: docs/reference/findings.md#recovery-unfinished
      - alert: EtcdDoctorBackupsStopped
        expr: max by (cluster) (etcd_warden_finding{code="backups-stopped"}) == 1
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: 'Cluster {{ $labels.cluster }}: the active daemon takes no scheduled backups'
          description: The active daemon takes no scheduled backups. It has `--no-backups`, or its backup schedule is off. A standby neither takes backups nor displaces the active daemon.
          runbook: docs/reference/findings.md#backups-stopped
      - alert: EtcdDoctorRetentionDiffers
        expr: max by (cluster) (etcd_warden_finding{code="retention-differs"}) == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'Cluster {{ $labels.cluster }}: the daemons have different retention rules'
          description: The daemons have different retention rules. Only the active daemon prunes, so it may remove backups that a standby would keep, and a takeover changes what is kept. A difference of less than 15 minutes counts as a rollout.
          runbook: docs/reference/findings.md#retention-differs
      - alert: EtcdDoctorEndpointSilent
        expr: max by (cluster) (etcd_warden_finding{code="endpoint-silent"}) == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'Cluster {{ $labels.cluster }}: a configured endpoint is unreachable'
          description: A configured endpoint is unreachable. No member advertises this address, and all members respond at other addresses. Clients that use it cannot reach etcd, and every probe of the cluster waits for it.
          runbook: docs/reference/findings.md#endpoint-silent
      - alert: EtcdDoctorSlowDisk
        expr: max by (cluster) (etcd_warden_finding{code="slow-disk"} and on (cluster, instance) etcd_warden_leader == 1) == 1
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: 'Cluster {{ $labels.cluster }}: a disk is too slow for etcd'
          description: A disk is too slow for etcd. Writes wait for the disks of a majority of the members. If the leader stalls for half a second or more, the other members soon elect a new leader.
          runbook: docs/reference/findings.md#slow-disk
      - alert: EtcdDoctorStarvedMember
        expr: max by (cluster) (etcd_warden_finding{code="starved-member"} and on (cluster, instance) etcd_warden_leader == 1) == 1
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: 'Cluster {{ $labels.cluster }}: a member is starved of CPU'
          description: A member is starved of CPU. The member delays writes. When it is the leader, it sends heartbeats late, and the other members elect a new leader.
          runbook: docs/reference/findings.md#starved-member
      - alert: EtcdDoctorLateHeartbeats
        expr: max by (cluster) (etcd_warden_finding{code="late-heartbeats"} and on (cluster, instance) etcd_warden_leader == 1) == 1
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: 'Cluster {{ $labels.cluster }}: the leader sends heartbeats late'
          description: The leader sends heartbeats late. If heartbeats are a second late, the other members elect a new leader.
          runbook: docs/reference/findings.md#late-heartbeats
      - alert: EtcdDoctorSlowPeers
        expr: max by (cluster) (etcd_warden_finding{code="slow-peers"} and on (cluster, instance) etcd_warden_leader == 1) == 1
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: 'Cluster {{ $labels.cluster }}: latency between members is high'
          description: Latency between members is high. Writes wait for responses from a majority of the members. With the default timeouts, late responses also trigger leader elections.
          runbook: docs/reference/findings.md#slow-peers
      - alert: EtcdDoctorMembersDiverged
        expr: max by (cluster) (etcd_warden_finding{code="members-diverged"} and on (cluster, instance) etcd_warden_leader == 1) == 1
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: 'Cluster {{ $labels.cluster }}: members have diverged'
          description: Members have diverged. They apply the same raft entries to different data, so a read depends on the member that serves it. etcd does not repair this.
          runbook: docs/reference/findings.md#members-diverged
      - alert: EtcdDoctorWritesTimeOut
        expr: max by (cluster) (etcd_warden_finding{code="writes-time-out"} and on (cluster, instance) etcd_warden_leader == 1) == 1
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: 'Cluster {{ $labels.cluster }}: reads work, but writes time out'
          description: Reads work, but writes time out. Clients of the member cannot write or get leases, although its health check may pass.
          runbook: docs/reference/findings.md#writes-time-out
      - alert: EtcdDoctorNoSpareMember
        expr: max by (cluster) (etcd_warden_finding{code="no-spare-member"} and on (cluster, instance) etcd_warden_leader == 1) == 1
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: 'Cluster {{ $labels.cluster }}: one more failure will cause a loss of quorum'
          description: One more failure will cause a loss of quorum. Only as many members are healthy as quorum requires. If one of them fails or restarts, etcd rejects writes.
          runbook: docs/reference/findings.md#no-spare-member
      - alert: EtcdDoctorMemberUnstarted
        expr: max by (cluster) (etcd_warden_finding{code="member-unstarted"} and on (cluster, instance) etcd_warden_leader == 1) == 1
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: 'Cluster {{ $labels.cluster }}: a member was added, but never started'
          description: A member was added, but never started. A voter counts toward quorum as soon as it is added, so it reduces the cluster's fault tolerance until it is running.
          runbook: docs/reference/findings.md#member-unstarted
      - alert: EtcdDoctorForeignMember
        expr: max by (cluster) (etcd_warden_finding{code="foreign-member"} and on (cluster, instance) etcd_warden_leader == 1) == 1
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "Cluster {{ $labels.cluster }}: a different cluster responds at one of this cluster's addresses"
          description: A different cluster responds at one of this cluster's addresses. Clients that use this address read stale or different data, and their writes never reach this cluster.
          runbook: docs/reference/findings.md#foreign-member
      - alert: EtcdDoctorPeerPortUnreachable
        expr: max by (cluster) (etcd_warden_finding{code="peer-port-unreachable"} and on (cluster, instance) etcd_warden_leader == 1) == 1
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: 'Cluster {{ $labels.cluster }}: the peer port of a member cannot be reached'
          description: The peer port of a member cannot be reached. Members replicate through this port, 2380 by default. A member that is cut off in both directions leaves the quorum, and one that only its peers cannot reach receives no snapshot. The data is not affected.
          runbook: docs/reference/findings.md#peer-port-unreachable
      - alert: EtcdDoctorPeerUrlStale
        expr: max by (cluster) (etcd_warden_finding{code="peer-url-stale"} and on (cluster, instance) etcd_warden_leader == 1) == 1
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: 'Cluster {{ $labels.cluster }}: the member list has an outdated peer URL'
          description: The member list has an outdated peer URL. Members connect to the URLs in the member list, which etcd's settings do not change. The member receives no snapshot, and two such members cannot reach each other.
          runbook: docs/reference/findings.md#peer-url-stale
      - alert: EtcdDoctorPatroniWaiting
        expr: max by (cluster) (etcd_warden_finding{code="patroni-waiting"} and on (cluster, instance) etcd_warden_leader == 1) == 1
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: 'Cluster {{ $labels.cluster }}: Patroni waits for an operator after a restore'
          description: Patroni waits for an operator after a restore. A restore marks Patroni's key `status`, so that no node is promoted before the one with the newest data is back. PostgreSQL stays read-only until that key is deleted.
          runbook: docs/reference/findings.md#patroni-waiting
      - alert: EtcdDoctorRemovedMember
        expr: max by (cluster) (etcd_warden_finding{code="removed-member"} and on (cluster, instance) etcd_warden_leader == 1) == 1
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: 'Cluster {{ $labels.cluster }}: a removed member is still running'
          description: A removed member is still running. The member serves stale data and receives no writes.
          runbook: docs/reference/findings.md#removed-member
      - alert: EtcdDoctorLearnerLeft
        expr: max by (cluster) (etcd_warden_finding{code="learner-left"} and on (cluster, instance) etcd_warden_leader == 1) == 1
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: 'Cluster {{ $labels.cluster }}: a learner was not promoted'
          description: A learner was not promoted. A learner does not vote, so it adds no fault tolerance. etcd also allows only a few learners at a time.
          runbook: docs/reference/findings.md#learner-left
      - alert: EtcdDoctorEvenVoters
        expr: max by (cluster) (etcd_warden_finding{code="even-voters"} and on (cluster, instance) etcd_warden_leader == 1) == 1
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: 'Cluster {{ $labels.cluster }}: the number of voters is even'
          description: The number of voters is even. The extra voter adds no fault tolerance, and is one more member that can fail.
          runbook: docs/reference/findings.md#even-voters
      - alert: EtcdDoctorMixedVersions
        expr: max by (cluster) (etcd_warden_finding{code="mixed-versions"} and on (cluster, instance) etcd_warden_leader == 1) == 1
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: 'Cluster {{ $labels.cluster }}: members run different etcd versions'
          description: 'Members run different etcd versions. This is normal during an upgrade or a downgrade, but should not last for days: the cluster uses only the features of the oldest version, and has the bugs of every version.'
          runbook: docs/reference/findings.md#mixed-versions
      - alert: EtcdDoctorQuotasDiffer
        expr: max by (cluster) (etcd_warden_finding{code="quotas-differ"} and on (cluster, instance) etcd_warden_leader == 1) == 1
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: 'Cluster {{ $labels.cluster }}: members have different quotas'
          description: Members have different quotas. When the member with the smallest quota is full, the entire cluster rejects writes.
          runbook: docs/reference/findings.md#quotas-differ
      - alert: EtcdDoctorMemberBehind
        expr: max by (cluster) (etcd_warden_finding{code="member-behind"} and on (cluster, instance) etcd_warden_leader == 1) == 1
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: 'Cluster {{ $labels.cluster }}: a member is lagging behind the others'
          description: A member is lagging behind the others. The member serves stale data for serializable reads, and rejects writes. If another member fails, the cluster has to wait for the lagging member.
          runbook: docs/reference/findings.md#member-behind
      - alert: EtcdDoctorClockSkew
        expr: max by (cluster) (etcd_warden_finding{code="clock-skew"} and on (cluster, instance) etcd_warden_leader == 1) == 1
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: 'Cluster {{ $labels.cluster }}: host clocks are out of sync'
          description: Host clocks are out of sync. Certificates and tokens can be rejected as not yet valid or expired, and timestamps in logs and backups are misleading.
          runbook: docs/reference/findings.md#clock-skew
      - alert: EtcdDoctorFileLimitNear
        expr: max by (cluster) (etcd_warden_finding{code="file-limit-near"} and on (cluster, instance) etcd_warden_leader == 1) == 1
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: 'Cluster {{ $labels.cluster }}: a member is close to its limit of open files'
          description: A member is close to its limit of open files. At the limit, etcd accepts no new client connections.
          runbook: docs/reference/findings.md#file-limit-near
      - alert: EtcdDoctorClusterSuperseded
        expr: max by (cluster) (etcd_warden_finding{code="cluster-superseded"} and on (cluster, instance) etcd_warden_leader == 1) == 1
        for: 0m
        labels:
          severity: critical
        annotations:
          summary: 'Cluster {{ $labels.cluster }}: this cluster is superseded by another'
          description: This cluster is superseded by another. A recovery has made a different cluster the one that counts. Clients of the two clusters see different data, and what they write to the superseded one never reaches the other.
          runbook: docs/reference/findings.md#cluster-superseded
      - alert: EtcdDoctorSupersededRunning
        expr: max by (cluster) (etcd_warden_finding{code="superseded-running"} and on (cluster, instance) etcd_warden_leader == 1) == 1
        for: 0m
        labels:
          severity: critical
        annotations:
          summary: 'Cluster {{ $labels.cluster }}: a superseded cluster runs beside this one'
          description: A superseded cluster runs beside this one. Clients of the two clusters see different data, and what they write to the superseded one never reaches the other.
          runbook: docs/reference/findings.md#superseded-running
      - alert: EtcdDoctorRecoveryContested
        expr: max by (cluster) (etcd_warden_finding{code="recovery-contested"} and on (cluster, instance) etcd_warden_leader == 1) == 1
        for: 0m
        labels:
          severity: critical
        annotations:
          summary: 'Cluster {{ $labels.cluster }}: a recovery is contested: two clusters have a claim'
          description: 'A recovery is contested: two clusters have a claim. The old cluster kept its quorum during the recovery, or it was recovered twice. The recovery may have been the mistake, and clients may have written to both clusters.'
          runbook: docs/reference/findings.md#recovery-contested
      - alert: EtcdDoctorClusterDisputed
        expr: max by (cluster) (etcd_warden_finding{code="cluster-disputed"} and on (cluster, instance) etcd_warden_leader == 1) == 1
        for: 0m
        labels:
          severity: critical
        annotations:
          summary: 'Cluster {{ $labels.cluster }}: two clusters run, and the one in use may be the wrong one'
          description: Two clusters run, and the one in use may be the wrong one. Hosts that start without their data form a new cluster. It can have a quorum and most of the endpoints, while a member without a quorum has the real data.
          runbook: docs/reference/findings.md#cluster-disputed
      - alert: EtcdDoctorFewerVoters
        expr: max by (cluster) (etcd_warden_finding{code="fewer-voters"} and on (cluster, instance) etcd_warden_leader == 1) == 1
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: 'Cluster {{ $labels.cluster }}: the cluster has fewer voters than before its restore'
          description: The cluster has fewer voters than before its restore. It tolerates fewer failures than it was built for.
          runbook: docs/reference/findings.md#fewer-voters
      - alert: EtcdDoctorHistoryCut
        expr: max by (cluster) (etcd_warden_finding{code="history-cut"} and on (cluster, instance) etcd_warden_leader == 1) == 1
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: 'Cluster {{ $labels.cluster }}: the history was compacted early to stay within the quota'
          description: The history was compacted early to stay within the quota. That keeps etcd writable, but watches that fall behind must restart, and older revisions cannot be read.
          runbook: docs/reference/findings.md#history-cut
      - alert: EtcdDoctorDefragmentationDue
        expr: max by (cluster) (etcd_warden_finding{code="defragmentation-due"} and on (cluster, instance) etcd_warden_leader == 1) == 1
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: 'Cluster {{ $labels.cluster }}: a nearly full database needs defragmentation'
          description: A nearly full database needs defragmentation. etcd counts free space inside the database file toward the quota, and only defragmentation reclaims that space.
          runbook: docs/reference/findings.md#defragmentation-due
      - alert: EtcdDoctorDefragLacksSpace
        expr: max by (cluster) (etcd_warden_finding{code="defrag-lacks-space"} and on (cluster, instance) etcd_warden_leader == 1) == 1
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: "Cluster {{ $labels.cluster }}: a member's disk has no room for a defragmentation"
          description: A member's disk has no room for a defragmentation. A defragmentation writes a second copy of the database. Without it, the database cannot shrink, and NOSPACE cannot be cleared.
          runbook: docs/reference/findings.md#defrag-lacks-space
      - alert: EtcdDoctorDefragPaused
        expr: max by (cluster) (etcd_warden_finding{code="defrag-paused"} and on (cluster, instance) etcd_warden_leader == 1) == 1
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: 'Cluster {{ $labels.cluster }}: a failed defragmentation may have left member/snap/db.tmp.* on a full disk'
          description: A failed defragmentation may have left member/snap/db.tmp.* on a full disk. etcd exits when it cannot write to its disk. The daemon defragments no member until it sees room there, or a manual `defrag` succeeds.
          runbook: docs/reference/findings.md#defrag-paused
      - alert: EtcdDoctorNoCompaction
        expr: max by (cluster) (etcd_warden_finding{code="no-compaction"} and on (cluster, instance) etcd_warden_leader == 1) == 1
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: 'Cluster {{ $labels.cluster }}: the key history is never compacted'
          description: The key history is never compacted. etcd keeps every revision of every key until it is compacted, so the database grows until it reaches the quota.
          runbook: docs/reference/findings.md#no-compaction
      - alert: EtcdDoctorQuotaLarge
        expr: max by (cluster) (etcd_warden_finding{code="quota-large"} and on (cluster, instance) etcd_warden_leader == 1) == 1
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: 'Cluster {{ $labels.cluster }}: the quota is larger than etcd recommends'
          description: 'The quota is larger than etcd recommends. etcd recommends at most 8 GiB: with more data, adding or replacing a member and restoring take longer, and etcd can become slower.'
          runbook: docs/reference/findings.md#quota-large
      - alert: EtcdDoctorCertificateNotYetValid
        expr: max by (cluster) (etcd_warden_finding{code="certificate-not-yet-valid"} and on (cluster, instance) etcd_warden_leader == 1) == 1
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: 'Cluster {{ $labels.cluster }}: a certificate is not valid yet'
          description: A certificate is not valid yet. Clients or other members reject new connections.
          runbook: docs/reference/findings.md#certificate-not-yet-valid
      - alert: EtcdDoctorCertificateUnfit
        expr: max by (cluster) (etcd_warden_finding{code="certificate-unfit"} and on (cluster, instance) etcd_warden_leader == 1) == 1
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: 'Cluster {{ $labels.cluster }}: a certificate does not match its member'
          description: A certificate does not match its member. Clients or other members reject new connections to the member.
          runbook: docs/reference/findings.md#certificate-unfit
      - alert: EtcdDoctorFutureBackup
        expr: max by (cluster) (etcd_warden_finding{code="future-backup"} and on (cluster, instance) etcd_warden_leader == 1) == 1
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: 'Cluster {{ $labels.cluster }}: the newest backup is dated in the future'
          description: The newest backup is dated in the future. Until that date, the backup looks recent and hides the fact that later backups are missing.
          runbook: docs/reference/findings.md#future-backup
      - alert: EtcdDoctorTimeDoubtful
        expr: max by (cluster) (etcd_warden_finding{code="time-doubtful"} and on (cluster, instance) etcd_warden_leader == 1) == 1
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: 'Cluster {{ $labels.cluster }}: some backups have wrong timestamps'
          description: Some backups have wrong timestamps. A clock was wrong, or a member was lagging. `prune` keeps these backups longer, and a restore by time does not select them.
          runbook: docs/reference/findings.md#time-doubtful
      - alert: EtcdDoctorStoreMissing
        expr: max by (cluster) (etcd_warden_finding{code="store-missing"} and on (cluster, instance) etcd_warden_leader == 1) == 1
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: 'Cluster {{ $labels.cluster }}: the directory of a store is empty or missing'
          description: The directory of a store is empty or missing. The store's disk is probably not mounted, so the store receives no backups.
          runbook: docs/reference/findings.md#store-missing
      - alert: EtcdDoctorBaseBackupMissing
        expr: max by (cluster) (etcd_warden_finding{code="base-backup-missing"} and on (cluster, instance) etcd_warden_leader == 1) == 1
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: 'Cluster {{ $labels.cluster }}: a store lacks a backup that its change log needs'
          description: A store lacks a backup that its change log needs. If the other stores are lost, some points in time cannot be restored.
          runbook: docs/reference/findings.md#base-backup-missing
      - alert: EtcdDoctorLifecycleConflict
        expr: max by (cluster) (etcd_warden_finding{code="lifecycle-conflict"} and on (cluster, instance) etcd_warden_leader == 1) == 1
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: 'Cluster {{ $labels.cluster }}: the lifecycle rules of a store conflict with retention'
          description: The lifecycle rules of a store conflict with retention. A store expires and archives objects by their age, regardless of retention rules, holds and the change log.
          runbook: docs/reference/findings.md#lifecycle-conflict
      - alert: EtcdDoctorBackupsDropped
        expr: max by (cluster) (etcd_warden_finding{code="backups-dropped"} and on (cluster, instance) etcd_warden_leader == 1) == 1
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: 'Cluster {{ $labels.cluster }}: a store removed backups that another store may lack'
          description: A store removed backups that another store may lack. The store kept them beyond its own retention rules until it ran short of space. The backup history of the other store, or point-in-time recovery from its change log, may have a gap.
          runbook: docs/reference/findings.md#backups-dropped
      - alert: EtcdDoctorStoreFilling
        expr: max by (cluster) (etcd_warden_finding{code="store-filling"} and on (cluster, instance) etcd_warden_leader == 1) == 1
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: 'Cluster {{ $labels.cluster }}: a store is running short of space'
          description: A store is running short of space. The backups that its retention rules keep do not fit on its disk. The store rejects new backups when the disk is full, or before they take the space that etcd or the kubelet needs.
          runbook: docs/reference/findings.md#store-filling
      - alert: EtcdDoctorBackupUnsigned
        expr: max by (cluster) (etcd_warden_finding{code="backup-unsigned"} and on (cluster, instance) etcd_warden_leader == 1) == 1
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: 'Cluster {{ $labels.cluster }}: some backups have no trusted signature'
          description: Some backups have no trusted signature. Restores and retention ignore these backups. If they are not yours, another user or process can write to the store.
          runbook: docs/reference/findings.md#backup-unsigned
      - alert: EtcdDoctorEncryptionStopped
        expr: max by (cluster) (etcd_warden_finding{code="encryption-stopped"} and on (cluster, instance) etcd_warden_leader == 1) == 1
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: 'Cluster {{ $labels.cluster }}: backups are in plain text, although earlier ones were encrypted'
          description: Backups are in plain text, although earlier ones were encrypted. Anyone who can read the store can read all data in them, including Secrets.
          runbook: docs/reference/findings.md#encryption-stopped
      - alert: EtcdDoctorBackupsUnreadable
        expr: max by (cluster) (etcd_warden_finding{code="backups-unreadable"} and on (cluster, instance) etcd_warden_leader == 1) == 1
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: 'Cluster {{ $labels.cluster }}: the age identity of this host cannot decrypt older backups'
          description: The age identity of this host cannot decrypt older backups. They are intact, but unless their identity exists elsewhere, nobody can restore them.
          runbook: docs/reference/findings.md#backups-unreadable
      - alert: EtcdDoctorSigningStopped
        expr: max by (cluster) (etcd_warden_finding{code="signing-stopped"} and on (cluster, instance) etcd_warden_leader == 1) == 1
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: 'Cluster {{ $labels.cluster }}: backups are not signed, although earlier ones were'
          description: Backups are not signed, although earlier ones were. A host with `signing.trusted` does not restore them, and a host without it cannot tell them from forged ones.
          runbook: docs/reference/findings.md#signing-stopped
      - alert: EtcdDoctorHostFilesStopped
        expr: max by (cluster) (etcd_warden_finding{code="host-files-stopped"} and on (cluster, instance) etcd_warden_leader == 1) == 1
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: 'Cluster {{ $labels.cluster }}: backups lack host files that earlier ones had'
          description: Backups lack host files that earlier ones had. Retention keeps the last backup with these files, but they become outdated.
          runbook: docs/reference/findings.md#host-files-stopped
      - alert: EtcdDoctorEncryptionKeyMissing
        expr: max by (cluster) (etcd_warden_finding{code="encryption-key-missing"} and on (cluster, instance) etcd_warden_leader == 1) == 1
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: 'Cluster {{ $labels.cluster }}: a restored API server would be unable to read some data'
          description: A restored API server would be unable to read some data. Some values in etcd are encrypted with a key that is missing from the encryption configuration. The running API server either still has the key in memory or cannot read these objects either.
          runbook: docs/reference/findings.md#encryption-key-missing
      - alert: EtcdDoctorEncryptionKeyRemoved
        expr: max by (cluster) (etcd_warden_finding{code="encryption-key-removed"} and on (cluster, instance) etcd_warden_leader == 1) == 1
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: 'Cluster {{ $labels.cluster }}: older backups need an encryption key that was removed'
          description: Older backups need an encryption key that was removed. After a restore of one of these backups, the API server could not read the objects that this key encrypted.
          runbook: docs/reference/findings.md#encryption-key-removed
      - alert: EtcdDoctorV2DataNotBackedUp
        expr: max by (cluster) (etcd_warden_finding{code="v2-data-not-backed-up"} and on (cluster, instance) etcd_warden_leader == 1) == 1
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: 'Cluster {{ $labels.cluster }}: data in the v2 store is not backed up'
          description: Data in the v2 store is not backed up. An etcd snapshot contains only v3 data. A restore would lose everything that clients such as older Patroni and flannel wrote through the v2 API.
          runbook: docs/reference/findings.md#v2-data-not-backed-up
      - alert: EtcdDoctorEtcdTooNew
        expr: max by (cluster) (etcd_warden_finding{code="etcd-too-new"} and on (cluster, instance) etcd_warden_leader == 1) == 1
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: 'Cluster {{ $labels.cluster }}: this version of etcd-warden cannot restore backups of this etcd'
          description: This version of etcd-warden cannot restore backups of this etcd. A newer etcd may store its data differently. Backups continue, but restores and drills are refused.
          runbook: docs/reference/findings.md#etcd-too-new
      - alert: EtcdDoctorEncryptionKeysUntried
        expr: max by (cluster) (etcd_warden_finding{code="encryption-keys-untried"} and on (cluster, instance) etcd_warden_leader == 1) == 1
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: 'Cluster {{ $labels.cluster }}: the keys for encrypted data are unknown'
          description: The keys for encrypted data are unknown. Without these encryption keys, a restored API server cannot read the encrypted objects. Recovery then depends on a copy of the keys outside the cluster.
          runbook: docs/reference/findings.md#encryption-keys-untried
      - alert: EtcdDoctorFilesIncomplete
        expr: max by (cluster) (etcd_warden_finding{code="files-incomplete"} and on (cluster, instance) etcd_warden_leader == 1) == 1
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: 'Cluster {{ $labels.cluster }}: the stored files lack the keys of the control plane'
          description: The stored files lack the keys of the control plane. A preset in `backup.files` stands for these keys, but etcd-warden cannot see or read them. After the loss of all control-plane nodes, the cluster could not be rebuilt.
          runbook: docs/reference/findings.md#files-incomplete
      - alert: EtcdDoctorFilesStale
        expr: max by (cluster) (etcd_warden_finding{code="files-stale"} and on (cluster, instance) etcd_warden_leader == 1) == 1
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: 'Cluster {{ $labels.cluster }}: the backups have the old content of a replaced host file'
          description: The backups have the old content of a replaced host file. The file is mounted alone into the service or the pod, and such a mount does not follow a replacement. A restore would bring back the old file.
          runbook: docs/reference/findings.md#files-stale
      - alert: EtcdDoctorControlPlaneKeysMissing
        expr: max by (cluster) (etcd_warden_finding{code="control-plane-keys-missing"} and on (cluster, instance) etcd_warden_leader == 1) == 1
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: 'Cluster {{ $labels.cluster }}: the backups can restore the cluster, but not rebuild it'
          description: The backups can restore the cluster, but not rebuild it. A new control plane needs the CA and the service account key. With other ones, it rejects all nodes and tokens.
          runbook: docs/reference/findings.md#control-plane-keys-missing
      - alert: EtcdDoctorFilesOfOtherCluster
        expr: max by (cluster) (etcd_warden_finding{code="files-of-other-cluster"} and on (cluster, instance) etcd_warden_leader == 1) == 1
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: 'Cluster {{ $labels.cluster }}: stored certificates or keys belong to a different cluster'
          description: Stored certificates or keys belong to a different cluster. A new control plane built from these files would reject all of the cluster's nodes and tokens.
          runbook: docs/reference/findings.md#files-of-other-cluster
      - alert: EtcdDoctorWritesLeftBehind
        expr: max by (cluster) (etcd_warden_finding{code="writes-left-behind"} and on (cluster, instance) etcd_warden_leader == 1) == 1
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: 'Cluster {{ $labels.cluster }}: the stores have writes that the cluster may have lost'
          description: The stores have writes that the cluster may have lost. The members were rolled back, emptied or restored from older data, and clients work with that state. Unless the cluster was emptied, its next backup becomes `latest`, although an earlier one has those writes.
          runbook: docs/reference/findings.md#writes-left-behind
      - alert: EtcdDoctorChangesBroken
        expr: max by (cluster) (etcd_warden_finding{code="changes-broken"} and on (cluster, instance) etcd_warden_leader == 1) == 1
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: 'Cluster {{ $labels.cluster }}: the newest changes cannot be restored'
          description: The newest changes cannot be restored. A segment of the change log is missing or damaged in all stores. No later change can be restored until there is a new backup.
          runbook: docs/reference/findings.md#changes-broken
      - alert: EtcdDoctorChangesGap
        expr: max by (cluster) (etcd_warden_finding{code="changes-gap"} and on (cluster, instance) etcd_warden_leader == 1) == 1
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: 'Cluster {{ $labels.cluster }}: some points in time cannot be restored'
          description: Some points in time cannot be restored. The change log has a gap. Every backup, and every point in time outside the gap, can still be restored.
          runbook: docs/reference/findings.md#changes-gap
      - alert: EtcdDoctorBackupsHidden
        expr: max by (cluster) (etcd_warden_finding{code="backups-hidden"} and on (cluster, instance) etcd_warden_leader == 1) == 1
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: 'Cluster {{ $labels.cluster }}: backups were deleted, but the store still keeps them'
          description: Backups were deleted, but the store still keeps them. A deleted or overwritten backup is still locked, or is newer than every visible backup. Retention never does this; ransomware does. The old versions may be the only copies, and a lifecycle rule can expire them.
          runbook: docs/reference/findings.md#backups-hidden
      - alert: EtcdDoctorStoreEphemeral
        expr: max by (cluster) (etcd_warden_finding{code="store-ephemeral"} and on (cluster, instance) etcd_warden_leader == 1) == 1
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: 'Cluster {{ $labels.cluster }}: backups are on no persistent volume'
          description: Backups are on no persistent volume. The store is in the container's own file system, or on an emptyDir of its pod. Its backups are lost when the container or the pod is removed or created again, as in an upgrade.
          runbook: docs/reference/findings.md#store-ephemeral
      - alert: EtcdDoctorStoredMembersDiffer
        expr: max by (cluster) (etcd_warden_finding{code="stored-members-differ"} and on (cluster, instance) etcd_warden_leader == 1) == 1
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: 'Cluster {{ $labels.cluster }}: an upgrade to etcd 3.6 would change the membership'
          description: An upgrade to etcd 3.6 would change the membership. etcd 3.6 reads the member list from its database, where the list is wrong. The cluster is not affected until that upgrade.
          runbook: docs/reference/findings.md#stored-members-differ
      - alert: EtcdDoctorStoreHangs
        expr: max by (instance) (etcd_warden_finding{code="store-hangs"}) == 1
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: 'etcd-warden on {{ $labels.instance }}: the disk of a store is unresponsive'
          description: The disk of a store is unresponsive. The store's backups cannot be read, and new backups go only to the other stores. Processes that are blocked on the disk cannot be killed.
          runbook: docs/reference/findings.md#store-hangs
      - alert: EtcdDoctorClockNotSet
        expr: max by (instance) (etcd_warden_finding{code="clock-not-set"}) == 1
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: 'etcd-warden on {{ $labels.instance }}: the system clock is not set'
          description: The system clock is not set. Backup IDs contain a timestamp, so scheduled backups wait until the clock is set.
          runbook: docs/reference/findings.md#clock-not-set
