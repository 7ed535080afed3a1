# Alert rules for Prometheus. docs/operate/monitoring.md explains each alert, and docs/reference/metrics.md the metrics.
groups:
  - name: rqlite
    rules:
      - alert: RqliteNodeDown
        expr: up{job="rqlite"} == 0
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "{{ $labels.instance }} is not responding: check its service and its log"}
      # The nodes decide what is wrong (docs/reference/findings.md). Each of them reports the whole cluster.
      - alert: RqliteCritical
        expr: >
          max by (job, code, node, database)
            (rqlite_finding{severity="critical"} or rqlite_finding{code=~"no_leader|unreachable"})
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "{{ $labels.code }}: GET /findings or rqlited doctor has the cause and the remedy"}
      - alert: RqliteWarning
        expr: max by (job, code, node, database) (rqlite_finding{severity="warning", code!~"no_leader|unreachable"})
        for: 10m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.code }}: GET /findings or rqlited doctor has the cause and the remedy"}
      # The remaining rules need the past, or a threshold that depends on the application.
      - alert: RqliteMemberLags
        expr: rqlite_raft_peer_lag_entries > 1000
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.peer }} is {{ $value }} log entries behind the leader"}
      # The counters keep the alert visible for an hour, also after a node has resynchronized.
      - alert: RqliteReplicaDiverged
        expr: >
          rqlite_effect_quarantined == 1
          or increase(rqlite_vars_proof_num_quarantines_total[1h]) > 0
          or increase(rqlite_vars_proof_num_contradictions_total[1h]) > 0
        labels: {severity: critical}
        annotations: {summary: "{{ $labels.instance }} has detected replica divergence: see /db/proof"}
      - alert: RqliteSlowDisk
        expr: histogram_quantile(0.99, rate(rqlite_raft_fsync_seconds_bucket[5m])) > 0.05
        for: 10m
        labels: {severity: warning}
        annotations: {summary: "p99 disk sync latency on {{ $labels.instance }} is {{ $value | humanizeDuration }}"}
      # The time is 0 without -auto-backup, and until a node's first successful backup after its start.
      - alert: RqliteBackupOld          # set the threshold to twice the backup interval
        expr: time() - max by (job) (rqlite_vars_uploader_last_success_time > 0) > 2 * 3600
        for: 10m
        labels: {severity: critical}
        annotations: {summary: "the newest backup is {{ $value | humanizeDuration }} old: see /status?key=auto_backups"}
      - alert: RqliteBackupNeverSucceeded
        expr: >
          sum by (job) (rqlite_vars_uploader_num_uploads_fail_total) > 0
          unless max by (job) (rqlite_vars_uploader_last_success_time) > 0
        for: 10m
        labels: {severity: critical}
        annotations: {summary: "every backup since the nodes started has failed: see /status?key=auto_backups"}
      # Only nodes with -history-verify-int have these metrics. The time is 0 until the first success.
      - alert: RqliteTestRestoreOld     # set the threshold to twice -history-verify-int
        expr: >
          time() - max by (job) (rqlite_history_verify_last_success_time > 0) > 172800
          or time() - max by (job, database)
            (rqlite_database_history_verify_last_success_time{database!="main"} > 0) > 172800
        labels: {severity: warning}
        annotations: {summary: "the last successful test restore is {{ $value | humanizeDuration }} old"}
      - alert: RqliteErrors
        expr: sum by (instance) (rate(rqlite_http_requests_total{code=~"5.."}[5m])) > 1
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} is returning 5xx responses: see its /readyz and log"}
      - alert: RqliteElections
        expr: increase(rqlite_raft_elections_total[15m]) > 5
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} started {{ $value }} elections in 15 minutes"}
      - alert: RqliteDatabaseMoveStuck  # raise the time above that for copying your largest database
        expr: max by (job, database) (rqlite_database_moving) == 1
        for: 1h
        labels: {severity: warning}
        annotations: {summary: "database {{ $labels.database }} has been moving for an hour: see /databases"}
      - alert: RqliteDatabaseErrors
        expr: sum by (job, database) (rate(rqlite_database_server_errors_total{database!="main"}[5m])) > 1
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "database {{ $labels.database }} is returning 5xx responses: run rqlited doctor"}
