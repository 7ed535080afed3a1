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
