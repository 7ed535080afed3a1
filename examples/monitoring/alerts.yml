# Alert rules for Prometheus. The metrics are described in docs/metrics.md.
groups:
  - name: rqlite
    rules:
      - alert: RqliteNodeDown
        expr: up{job="rqlite"} == 0
        for: 1m
        annotations: {summary: "{{ $labels.instance }} doesn't answer"}
      - alert: RqliteNoLeader
        expr: rqlite_raft_has_leader == 0
        for: 10s
        annotations: {summary: "{{ $labels.instance }} knows no leader: writes fail there"}
      - alert: RqliteStopped
        expr: rqlite_raft_healthy == 0
        annotations:
          summary: "Raft or the apply of its entries is stopped on {{ $labels.instance }}: see /status and the log"
      - alert: RqliteApplyStalled       # raise the threshold above your longest intended write
        expr: rqlite_raft_apply_running_seconds > 5
        for: 15s
        annotations:
          summary: >-
            a write has blocked all others on {{ $labels.instance }} for {{ $value | humanizeDuration }}: see /activity
      - alert: RqliteMemberUnreachable
        expr: rqlite_raft_peer_reachable == 0
        for: 1m
        annotations: {summary: "the leader doesn't hear {{ $labels.peer }}"}
      - alert: RqliteMemberLags
        expr: rqlite_raft_peer_lag_entries > 1000
        for: 5m
        annotations: {summary: "{{ $labels.peer }} is {{ $value }} entries behind"}
      - alert: RqliteSlowDisk
        expr: histogram_quantile(0.99, rate(rqlite_raft_fsync_seconds_bucket[5m])) > 0.05
        for: 10m
        annotations: {summary: "a sync to disk takes {{ $value }} s on {{ $labels.instance }}"}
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
      - alert: RqliteErrors
        expr: sum by (instance) (rate(rqlite_http_requests_total{code=~"5.."}[5m])) > 1
        for: 5m
        annotations: {summary: "{{ $labels.instance }} answers with server errors"}
      - alert: RqliteElections
        expr: increase(rqlite_raft_elections_total[15m]) > 5
        annotations: {summary: "{{ $labels.instance }} began {{ $value }} elections in 15 minutes"}
      - alert: RqliteCertificateExpires
        expr: rqlite_tls_cert_expiry_seconds < 14 * 86400
        annotations: {summary: "the {{ $labels.port }} certificate of {{ $labels.instance }} expires"}
