# Alert rules for Prometheus. docs/monitoring.md explains each alert, and docs/metrics.md the metrics.
groups:
  - name: rqlite
    rules:
      - alert: RqliteNodeDown
        expr: up{job="rqlite"} == 0
        for: 1m
        annotations: {summary: "{{ $labels.instance }} is not responding: check its service and its log"}
      - alert: RqliteNoLeader
        expr: rqlite_raft_has_leader == 0
        for: 10s
        annotations: {summary: "{{ $labels.instance }} has no leader, so its writes fail: check the other voters"}
      - alert: RqliteStopped
        expr: rqlite_raft_healthy == 0
        annotations:
          summary: "{{ $labels.instance }} has stopped replicating or applying writes: see its /status and log"
      - alert: RqliteApplyStalled       # raise the threshold above your longest intended write
        expr: rqlite_raft_apply_running_seconds > 5
        for: 15s
        annotations:
          summary: >-
            a write has blocked all others on {{ $labels.instance }} for {{ $value | humanizeDuration }}: see /activity
      - alert: RqliteMemberUnreachable
        expr: rqlite_raft_peer_reachable == 0
        for: 1m
        annotations: {summary: "the leader cannot reach {{ $labels.peer }}: check that node and the network"}
      - alert: RqliteMemberLags
        expr: rqlite_raft_peer_lag_entries > 1000
        for: 5m
        annotations: {summary: "{{ $labels.peer }} is {{ $value }} log entries behind the leader"}
      # The counters keep the alert visible for an hour, also after a node has resynchronized.
      - alert: RqliteReplicaDiverged
        expr: >
          rqlite_effect_quarantined == 1
          or increase(rqlite_vars_proof_num_quarantines_total[1h]) > 0
          or increase(rqlite_vars_proof_num_contradictions_total[1h]) > 0
        annotations: {summary: "{{ $labels.instance }} has detected replica divergence: see /db/proof"}
      - alert: RqliteSlowDisk
        expr: histogram_quantile(0.99, rate(rqlite_raft_fsync_seconds_bucket[5m])) > 0.05
        for: 10m
        annotations: {summary: "p99 disk sync latency on {{ $labels.instance }} is {{ $value | humanizeDuration }}"}
      # The time is 0 without -auto-backup, and until a node's first successful backup after its start.
      - alert: RqliteBackupOld          # set the threshold to twice the backup interval
        expr: time() - max by (job) (rqlite_vars_uploader_last_success_time > 0) > 2 * 3600
        for: 10m
        annotations: {summary: "the newest backup is {{ $value | humanizeDuration }} old: see /status?key=auto_backups"}
      - alert: RqliteBackupNeverSucceeded
        expr: >
          sum by (job) (rqlite_vars_uploader_num_uploads_fail_total) > 0
          unless max by (job) (rqlite_vars_uploader_last_success_time) > 0
        for: 10m
        annotations: {summary: "every backup since the nodes started has failed: see /status?key=auto_backups"}
      # Only nodes with -history have this metric, and only the leader's is above 0.
      - alert: RqliteHistoryLags        # keep the threshold above the archive's interval
        expr: max by (job) (rqlite_history_unrestorable_seconds) > 300
        for: 1m
        annotations:
          summary: "the writes of the last {{ $value | humanizeDuration }} are not restorable: see /db/history"
      # Writes can stay restorable while base backups or retention fail.
      - alert: RqliteHistoryFailing
        expr: max by (job) (rqlite_history_failing) == 1
        for: 10m
        annotations: {summary: "archiving for point-in-time recovery is failing: see /db/history"}
      # The gap stays until retention passes it, so this fires only for an hour after more files have gone.
      - alert: RqliteHistoryFilesMissing
        expr: >
          max by (job) (rqlite_history_missing_files)
            > max by (job) (max_over_time(rqlite_history_missing_files[1h] offset 1h))
          or max by (job, database) (rqlite_database_history_missing_files{database!="main"})
            > max by (job, database) (max_over_time(rqlite_database_history_missing_files[1h] offset 1h))
        annotations: {summary: "files have disappeared from the history archive: see /db/history"}
      # Only nodes with -history-verify-int have these metrics. The time is 0 until the first success.
      - alert: RqliteTestRestoreFailing
        expr: >
          max by (job) (rqlite_history_verify_failing) == 1
          or max by (job, database) (rqlite_database_history_verify_failing{database!="main"}) == 1
        for: 30m
        annotations: {summary: "a test restore from the history archive is failing: run rqlited doctor"}
      - alert: RqliteTestRestoreOld     # set the threshold to twice -history-verify-int
        expr: >
          time() - max by (job) (rqlite_history_verify_last_success_time > 0) > 172800
          or time() - max by (job, database)
            (rqlite_database_history_verify_last_success_time{database!="main"} > 0) > 172800
        annotations: {summary: "the last successful test restore is {{ $value | humanizeDuration }} old"}
      - alert: RqliteHistoryDisabledOnNode
        expr: >
          (rqlite_raft_is_voter == 1 unless on (job, instance) rqlite_history_unrestorable_seconds)
          and on (job) rqlite_history_unrestorable_seconds
        for: 10m
        annotations: {summary: "{{ $labels.instance }} runs without -history: nothing is archived while it is the leader"}
      - alert: RqliteErrors
        expr: sum by (instance) (rate(rqlite_http_requests_total{code=~"5.."}[5m])) > 1
        for: 5m
        annotations: {summary: "{{ $labels.instance }} is returning 5xx responses: see its /readyz and log"}
      - alert: RqliteElections
        expr: increase(rqlite_raft_elections_total[15m]) > 5
        annotations: {summary: "{{ $labels.instance }} started {{ $value }} elections in 15 minutes"}
      - alert: RqliteCertificateExpires
        expr: rqlite_tls_cert_expiry_seconds < 14 * 86400
        annotations: {summary: "the {{ $labels.port }} certificate of {{ $labels.instance }} expires within 14 days"}
  # These metrics exist only in a cluster with databases besides main, which the rules above cover.
  - name: rqlite-databases
    rules:
      - alert: RqliteDatabaseNoLeader
        expr: >
          max by (job, database) (rqlite_database_has_leader{database!="main"}) == 0
          and on (job, database) rqlite_database_state{state="ready"}
        for: 30s
        annotations: {summary: "database {{ $labels.database }} has no leader, so its writes fail: check its nodes"}
      - alert: RqliteDatabaseLost
        expr: max by (job, database) (rqlite_database_state{state="lost"})
        annotations: {summary: "no node has a copy of database {{ $labels.database }}: create it again from a backup"}
      - alert: RqliteDatabaseNotReady
        expr: max by (job, database, state) (rqlite_database_state{state!~"ready|lost"})
        for: 5m
        annotations: {summary: "database {{ $labels.database }} is still {{ $labels.state }}: check its nodes"}
      - alert: RqliteDatabaseFailed
        expr: rqlite_database_failed{database!="main"} == 1
        annotations:
          summary: "the copy of database {{ $labels.database }} on {{ $labels.instance }} has failed: run rqlited doctor"
      - alert: RqliteDatabaseNearQuota
        expr: max by (job, database) (rqlite_database_bytes / rqlite_database_max_bytes) > 0.9
        for: 1m
        annotations: {summary: "database {{ $labels.database }} uses {{ $value | humanizePercentage }} of its quota"}
      - alert: RqliteDatabaseMoveStuck  # raise the time above that for copying your largest database
        expr: max by (job, database) (rqlite_database_moving) == 1
        for: 1h
        annotations: {summary: "database {{ $labels.database }} has been moving for an hour: see /databases"}
      - alert: RqliteDatabaseApplyStalled
        expr: max by (job, database) (rqlite_database_apply_running_seconds{database!="main"}) > 5
        for: 15s
        annotations: {summary: "a write is blocking all others: see /d/{{ $labels.database }}/activity"}
      # With main, whose series also cover the list of databases.
      - alert: RqliteDatabaseBackupFailing
        expr: >
          max by (job, database) (rqlite_database_backup_failing) == 1
          or max by (job, database) (rqlite_database_history_failing) == 1
        for: 10m
        annotations: {summary: "backups or archiving are failing: see /d/{{ $labels.database }}/status on its leader"}
      - alert: RqliteDatabaseErrors
        expr: sum by (job, database) (rate(rqlite_database_server_errors_total{database!="main"}[5m])) > 1
        for: 5m
        annotations: {summary: "database {{ $labels.database }} is returning 5xx responses: run rqlited doctor"}
      - alert: RqliteDatabasesNearLimit
        expr: rqlite_databases_open / rqlite_databases_open_max > 0.9
        annotations: {summary: "{{ $labels.instance }} has {{ $value | humanizePercentage }} of -databases-open-max"}
