# promtool test rules examples/monitoring/alerts_test.yml
rule_files: [alerts.yml]
tests:
  - name: no automatic backups
    interval: 1m
    input_series:
      - {series: 'rqlite_vars_uploader_last_success_time{job="rqlite", instance="a"}', values: 0x240}
      - {series: 'rqlite_vars_uploader_num_uploads_fail_total{job="rqlite", instance="a"}', values: 0x240}
    alert_rule_test:
      - {eval_time: 4h, alertname: RqliteBackupOld}
      - {eval_time: 4h, alertname: RqliteBackupNeverSucceeded}
  - name: the leader's backups stop after an hour
    interval: 1m
    input_series:
      - {series: 'rqlite_vars_uploader_last_success_time{job="rqlite", instance="a"}', values: 0+60x60 3600x180}
      - {series: 'rqlite_vars_uploader_num_uploads_fail_total{job="rqlite", instance="a"}', values: 0x60 1+1x180}
      - {series: 'rqlite_vars_uploader_last_success_time{job="rqlite", instance="b"}', values: 0x240}
    alert_rule_test:
      - {eval_time: 2h, alertname: RqliteBackupOld}
      - {eval_time: 4h, alertname: RqliteBackupNeverSucceeded}
      - eval_time: 4h
        alertname: RqliteBackupOld
        exp_alerts:
          - exp_labels: {job: rqlite}
            exp_annotations: {summary: "the newest backup is 3h 0m 0s old: see /status?key=auto_backups"}
  - name: backups fail from the start
    interval: 1m
    input_series:
      - {series: 'rqlite_vars_uploader_last_success_time{job="rqlite", instance="a"}', values: 0x60}
      - {series: 'rqlite_vars_uploader_num_uploads_fail_total{job="rqlite", instance="a"}', values: 1+1x60}
    alert_rule_test:
      - eval_time: 15m
        alertname: RqliteBackupNeverSucceeded
        exp_alerts:
          - exp_labels: {job: rqlite}
            exp_annotations: {summary: "every backup since the nodes started has failed: see /status?key=auto_backups"}
  - name: a write of 10 s on one node, an endless one on another
    interval: 5s
    input_series:
      - {series: 'rqlite_raft_apply_running_seconds{job="rqlite", instance="a"}', values: 0x10 5 10 0x30}
      - {series: 'rqlite_raft_apply_running_seconds{job="rqlite", instance="b"}', values: 0+5x24 0x20}
    alert_rule_test:
      - eval_time: 2m
        alertname: RqliteApplyStalled
        exp_alerts:
          - exp_labels: {job: rqlite, instance: b}
            exp_annotations: {summary: "a write has blocked all others on b for 2m 0s: see /activity"}
      - {eval_time: 3m, alertname: RqliteApplyStalled}
  - name: one node resynchronizes between two scrapes, one stays quarantined, and a leader finds no majority
    interval: 1m
    input_series:
      - {series: 'rqlite_vars_proof_num_quarantines_total{job="rqlite", instance="a"}', values: 0x10 1x90}
      - {series: 'rqlite_effect_quarantined{job="rqlite", instance="b"}', values: 0x10 1x20 0x70}
      - {series: 'rqlite_vars_proof_num_contradictions_total{job="rqlite", instance="c"}', values: 0x10 1x90}
    alert_rule_test:
      - {eval_time: 5m, alertname: RqliteReplicaDiverged}
      - eval_time: 20m
        alertname: RqliteReplicaDiverged
        exp_alerts:
          - exp_labels: {job: rqlite, instance: a}
            exp_annotations: {summary: "a has detected replica divergence: see /db/proof"}
          - exp_labels: {job: rqlite, instance: b}
            exp_annotations: {summary: "b has detected replica divergence: see /db/proof"}
          - exp_labels: {job: rqlite, instance: c}
            exp_annotations: {summary: "c has detected replica divergence: see /db/proof"}
      - {eval_time: 90m, alertname: RqliteReplicaDiverged}
  - name: the archive is unreachable for 20 minutes, and the leader changes meanwhile
    interval: 1m
    input_series:
      - {series: 'rqlite_history_unrestorable_seconds{job="rqlite", instance="a"}', values: 0+60x10 0x19}
      - {series: 'rqlite_history_unrestorable_seconds{job="rqlite", instance="b"}', values: 0x10 660+60x9 0x9}
      - {series: 'rqlite_history_failing{job="rqlite", instance="a"}', values: 1x10 0x19}
      - {series: 'rqlite_history_failing{job="rqlite", instance="b"}', values: 0x10 1x9 0x9}
    alert_rule_test:
      - {eval_time: 5m, alertname: RqliteHistoryLags}
      - {eval_time: 5m, alertname: RqliteHistoryFailing}
      - eval_time: 11m
        alertname: RqliteHistoryLags
        exp_alerts:
          - exp_labels: {job: rqlite}
            exp_annotations: {summary: "the writes of the last 11m 0s are not restorable: see /db/history"}
      - eval_time: 11m
        alertname: RqliteHistoryFailing
        exp_alerts:
          - exp_labels: {job: rqlite}
            exp_annotations: {summary: "archiving for point-in-time recovery is failing: see /db/history"}
      - {eval_time: 22m, alertname: RqliteHistoryLags}
      - {eval_time: 22m, alertname: RqliteHistoryFailing}
  - name: a file of the archive disappears, and test restores fail from then on
    interval: 1m
    input_series:
      - {series: 'rqlite_history_missing_files{job="rqlite", instance="a"}', values: 0x120 1x2900}
      - {series: 'rqlite_history_verify_failing{job="rqlite", instance="a"}', values: 0x120 1x2900}
      - {series: 'rqlite_history_verify_last_success_time{job="rqlite", instance="a"}', values: 3600x3020}
      - {series: 'rqlite_history_verify_last_success_time{job="rqlite", instance="b"}', values: 0x3020}
    alert_rule_test:
      - {eval_time: 2h, alertname: RqliteHistoryFilesMissing}
      - eval_time: 130m
        alertname: RqliteHistoryFilesMissing
        exp_alerts:
          - exp_labels: {job: rqlite}
            exp_annotations: {summary: "files have disappeared from the history archive: see /db/history"}
      - {eval_time: 4h, alertname: RqliteHistoryFilesMissing}
      - {eval_time: 140m, alertname: RqliteTestRestoreFailing}
      - eval_time: 3h
        alertname: RqliteTestRestoreFailing
        exp_alerts:
          - exp_labels: {job: rqlite}
            exp_annotations: {summary: "a test restore from the history archive is failing: run rqlited doctor"}
      - {eval_time: 48h, alertname: RqliteTestRestoreOld}
      - eval_time: 50h
        alertname: RqliteTestRestoreOld
        exp_alerts:
          - exp_labels: {job: rqlite}
            exp_annotations: {summary: "the last successful test restore is 2d 1h 0m 0s old"}
  - name: a voter and a read replica lack -history, and so does all of another cluster
    interval: 1m
    input_series:
      - {series: 'rqlite_raft_is_voter{job="rqlite", instance="a"}', values: 1x20}
      - {series: 'rqlite_history_unrestorable_seconds{job="rqlite", instance="a"}', values: 0x20}
      - {series: 'rqlite_raft_is_voter{job="rqlite", instance="b"}', values: 1x20}
      - {series: 'rqlite_raft_is_voter{job="rqlite", instance="c"}', values: 0x20}
      - {series: 'rqlite_raft_is_voter{job="other", instance="d"}', values: 1x20}
    alert_rule_test:
      - eval_time: 15m
        alertname: RqliteHistoryDisabledOnNode
        exp_alerts:
          - exp_labels: {job: rqlite, instance: b}
            exp_annotations: {summary: "b runs without -history: nothing is archived while it is the leader"}
  - name: one node and then all lose the leader of a database; another is lost, and a third stays in recovery
    interval: 1m
    input_series:
      - {series: 'rqlite_database_state{job="rqlite", instance="a", database="shop", state="ready"}', values: 1x20}
      - {series: 'rqlite_database_has_leader{job="rqlite", instance="a", database="shop"}', values: 0x20}
      - {series: 'rqlite_database_has_leader{job="rqlite", instance="b", database="shop"}', values: 1x9 0x10}
      - {series: 'rqlite_database_state{job="rqlite", instance="a", database="gone", state="lost"}', values: 1x20}
      - {series: 'rqlite_database_has_leader{job="rqlite", instance="a", database="gone"}', values: 0x20}
      - {series: 'rqlite_database_state{job="rqlite", instance="a", database="blog", state="recovering"}', values: 1x20}
    alert_rule_test:
      - {eval_time: 5m, alertname: RqliteDatabaseNoLeader}
      - eval_time: 12m
        alertname: RqliteDatabaseNoLeader
        exp_alerts:
          - exp_labels: {job: rqlite, database: shop}
            exp_annotations: {summary: "database shop has no leader, so its writes fail: check its nodes"}
      - eval_time: 1m
        alertname: RqliteDatabaseLost
        exp_alerts:
          - exp_labels: {job: rqlite, database: gone}
            exp_annotations: {summary: "no node has a copy of database gone: create it again from a backup"}
      - {eval_time: 2m, alertname: RqliteDatabaseNotReady}
      - eval_time: 6m
        alertname: RqliteDatabaseNotReady
        exp_alerts:
          - exp_labels: {job: rqlite, database: blog, state: recovering}
            exp_annotations: {summary: "database blog is still recovering: check its nodes"}
  - name: a database grows towards its quota, another has none, and the node is almost full
    interval: 1m
    input_series:
      - {series: 'rqlite_database_bytes{job="rqlite", instance="a", database="shop"}', values: 800x9 950x10}
      - {series: 'rqlite_database_max_bytes{job="rqlite", instance="a", database="shop"}', values: 1000x20}
      - {series: 'rqlite_database_bytes{job="rqlite", instance="a", database="blog"}', values: 5000x20}
      - {series: 'rqlite_databases_open{job="rqlite", instance="a"}', values: 32x9 60x10}
      - {series: 'rqlite_databases_open_max{job="rqlite", instance="a"}', values: 64x20}
    alert_rule_test:
      - {eval_time: 5m, alertname: RqliteDatabaseNearQuota}
      - {eval_time: 5m, alertname: RqliteDatabasesNearLimit}
      - eval_time: 12m
        alertname: RqliteDatabaseNearQuota
        exp_alerts:
          - exp_labels: {job: rqlite, database: shop}
            exp_annotations: {summary: "database shop uses 95% of its quota"}
      - eval_time: 12m
        alertname: RqliteDatabasesNearLimit
        exp_alerts:
          - exp_labels: {job: rqlite, instance: a}
            exp_annotations: {summary: "a has 93.75% of -databases-open-max"}
  - name: a database has every other problem, and so has main, which has its own alerts
    interval: 1m
    input_series:
      - {series: 'rqlite_database_failed{job="rqlite", instance="a", database="shop"}', values: 1x70}
      - {series: 'rqlite_database_apply_running_seconds{job="rqlite", instance="a", database="shop"}', values: 0+60x70}
      - {series: 'rqlite_database_history_failing{job="rqlite", instance="a", database="shop"}', values: 1x70}
      - {series: 'rqlite_database_server_errors_total{job="rqlite", instance="a", database="shop"}', values: 0+120x70}
      - {series: 'rqlite_database_failed{job="rqlite", instance="a", database="main"}', values: 1x70}
      - {series: 'rqlite_database_apply_running_seconds{job="rqlite", instance="a", database="main"}', values: 0+60x70}
      - {series: 'rqlite_database_server_errors_total{job="rqlite", instance="a", database="main"}', values: 0+120x70}
      - {series: 'rqlite_database_backup_failing{job="rqlite", instance="a", database="shop"}', values: 0x70}
      - {series: 'rqlite_database_moving{job="rqlite", instance="a", database="shop"}', values: 1x70}
    alert_rule_test:
      - {eval_time: 30m, alertname: RqliteDatabaseMoveStuck}
      - eval_time: 65m
        alertname: RqliteDatabaseMoveStuck
        exp_alerts:
          - exp_labels: {job: rqlite, database: shop}
            exp_annotations: {summary: "database shop has been moving for an hour: see /databases"}
      - eval_time: 1m
        alertname: RqliteDatabaseFailed
        exp_alerts:
          - exp_labels: {job: rqlite, instance: a, database: shop}
            exp_annotations: {summary: "the copy of database shop on a has failed: run rqlited doctor"}
      - eval_time: 3m
        alertname: RqliteDatabaseApplyStalled
        exp_alerts:
          - exp_labels: {job: rqlite, database: shop}
            exp_annotations: {summary: "a write is blocking all others: see /d/shop/activity"}
      - eval_time: 11m
        alertname: RqliteDatabaseBackupFailing
        exp_alerts:
          - exp_labels: {job: rqlite, database: shop}
            exp_annotations: {summary: "backups or archiving are failing: see /d/shop/status on its leader"}
      - eval_time: 15m
        alertname: RqliteDatabaseErrors
        exp_alerts:
          - exp_labels: {job: rqlite, database: shop}
            exp_annotations: {summary: "database shop is returning 5xx responses: run rqlited doctor"}
