# promtool test rules examples/monitoring/alerts_test.yml
rule_files: [alerts.yml]
tests:
  - name: a write blocks a database for five minutes, and a certificate is about to expire
    interval: 1m
    input_series:
      - series: 'rqlite_finding{job="rqlite", instance="a", severity="critical", code="blocked", database="shop"}'
        values: 1x5 stale
      - series: 'rqlite_finding{job="rqlite", instance="b", severity="critical", code="blocked", database="shop"}'
        values: 1x5 stale
      - series: 'rqlite_finding{job="rqlite", instance="a", severity="warning", code="certificate", node="n2"}'
        values: 1x20
    alert_rule_test:
      - eval_time: 2m
        alertname: RqliteCritical
        exp_alerts:
          - exp_labels: {severity: critical, job: rqlite, code: blocked, database: shop}
            exp_annotations: {summary: "blocked: GET /findings or rqlited doctor has the cause and the remedy"}
      - {eval_time: 5m, alertname: RqliteWarning}
      - {eval_time: 8m, alertname: RqliteCritical}
      - eval_time: 11m
        alertname: RqliteWarning
        exp_alerts:
          - exp_labels: {severity: warning, job: rqlite, code: certificate, node: n2}
            exp_annotations: {summary: "certificate: GET /findings or rqlited doctor has the cause and the remedy"}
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
          - exp_labels: {severity: critical, job: rqlite}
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
          - exp_labels: {severity: critical, job: rqlite}
            exp_annotations: {summary: "every backup since the nodes started has failed: see /status?key=auto_backups"}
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
          - exp_labels: {severity: critical, job: rqlite, instance: a}
            exp_annotations: {summary: "a has detected replica divergence: see /db/proof"}
          - exp_labels: {severity: critical, job: rqlite, instance: b}
            exp_annotations: {summary: "b has detected replica divergence: see /db/proof"}
          - exp_labels: {severity: critical, job: rqlite, instance: c}
            exp_annotations: {summary: "c has detected replica divergence: see /db/proof"}
      - {eval_time: 90m, alertname: RqliteReplicaDiverged}
  - name: test restores stop succeeding
    interval: 1m
    input_series:
      - {series: 'rqlite_history_verify_last_success_time{job="rqlite", instance="a"}', values: 3600x3020}
      - {series: 'rqlite_history_verify_last_success_time{job="rqlite", instance="b"}', values: 0x3020}
    alert_rule_test:
      - {eval_time: 48h, alertname: RqliteTestRestoreOld}
      - eval_time: 50h
        alertname: RqliteTestRestoreOld
        exp_alerts:
          - exp_labels: {severity: warning, job: rqlite}
            exp_annotations: {summary: "the last successful test restore is 2d 1h 0m 0s old"}
  - name: a move is stuck, and requests fail
    interval: 1m
    input_series:
      - {series: 'rqlite_database_server_errors_total{job="rqlite", instance="a", database="shop"}', values: 0+120x70}
      - {series: 'rqlite_database_server_errors_total{job="rqlite", instance="a", database="main"}', values: 0+120x70}
      - {series: 'rqlite_database_moving{job="rqlite", instance="a", database="shop"}', values: 1x70}
    alert_rule_test:
      - {eval_time: 30m, alertname: RqliteDatabaseMoveStuck}
      - eval_time: 65m
        alertname: RqliteDatabaseMoveStuck
        exp_alerts:
          - exp_labels: {severity: warning, job: rqlite, database: shop}
            exp_annotations: {summary: "database shop has been moving for an hour: see /databases"}
      - eval_time: 15m
        alertname: RqliteDatabaseErrors
        exp_alerts:
          - exp_labels: {severity: warning, job: rqlite, database: shop}
            exp_annotations: {summary: "database shop is returning 5xx responses: run rqlited doctor"}
