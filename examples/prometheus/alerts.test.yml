# Run: promtool test rules alerts.test.yml
# In each test, a fault is still too short for an alert at minute 19, and has lasted long enough at minute 35.
rule_files: [alerts.yml]
tests:
  - interval: 1m
    input_series:
      - series: 'tribeline_cluster_problems{job="shop",instance="a"}'
        values: 0x15 1x3 0x1 1x20
      - series: 'tribeline_cluster_problems{job="shop",instance="b"}'
        values: 0x40
    alert_rule_test:
      - { alertname: TribelineProblems, eval_time: 19m, exp_alerts: [] }
      - alertname: TribelineProblems
        eval_time: 35m
        exp_alerts:
          - exp_labels: { job: shop, severity: warning }
            exp_annotations:
              summary: 'The cluster has a problem. Run "tribeline status" or open the dashboard.'

  - interval: 1m
    input_series:
      - series: 'tribeline_limit_usage_ratio{job="shop",member="a",kind="sessions"}'
        values: 0.5x15 0.9x3 0.7x1 0.9x20
      - series: 'tribeline_limit_usage_ratio{job="shop",member="a",kind="caches"}'
        values: 0.79x40
      - series: 'tribeline_limit_usage_ratio{job="shop",member="a",kind="pubsub"}'
        values: 1x40
    alert_rule_test:
      - { alertname: TribelineLimitNearlyFull, eval_time: 19m, exp_alerts: [] }
      - alertname: TribelineLimitNearlyFull
        eval_time: 35m
        exp_alerts:
          - exp_labels: { job: shop, severity: warning, member: a, kind: sessions }
            exp_annotations:
              summary: 'a uses 90% of its limit for sessions. Run "tribeline status".'

  - interval: 1m
    input_series:
      - series: 'tribeline_ready{job="shop",member="a"}'
        values: 1x15 0x3 1x1 0x20
    alert_rule_test:
      - { alertname: TribelineMemberNotReady, eval_time: 19m, exp_alerts: [] }
      - alertname: TribelineMemberNotReady
        eval_time: 35m
        exp_alerts:
          - exp_labels: { job: shop, severity: warning, member: a }
            exp_annotations:
              summary: "a is not ready. Its /ready response says why."

  - interval: 1m
    input_series:
      - series: 'tribeline_requests_unavailable_total{job="shop",member="a",cause="full"}'
        values: 0x16 50x3 50+10x20
    alert_rule_test:
      - { alertname: TribelineRequestsUnavailable, eval_time: 19m, exp_alerts: [] }
      - alertname: TribelineRequestsUnavailable
        eval_time: 35m
        exp_alerts:
          - exp_labels: { job: shop, severity: critical, cause: full }
            exp_annotations:
              summary: "Requests fail with status 503 (full)."

  - interval: 1m
    input_series:
      - series: 'tribeline_requests_stale_total{job="shop",member="a"}'
        values: 0x16 50x3 50+10x20
    alert_rule_test:
      - { alertname: TribelineStaleResponses, eval_time: 19m, exp_alerts: [] }
      - alertname: TribelineStaleResponses
        eval_time: 35m
        exp_alerts:
          - exp_labels: { job: shop, severity: warning, member: a }
            exp_annotations:
              summary: "a serves stale sessions. Check its connections to the other members."

  - interval: 1m
    input_series:
      - series: 'tribeline_shortfalls_total{job="shop",member="a"}'
        values: 0x16 50x3 50+10x20
    alert_rule_test:
      - { alertname: TribelineWritesNotReplicated, eval_time: 19m, exp_alerts: [] }
      - alertname: TribelineWritesNotReplicated
        eval_time: 35m
        exp_alerts:
          - exp_labels: { job: shop, severity: warning, member: a }
            exp_annotations:
              summary: "Writes of a have too few copies. Check that the other members run."

  - interval: 1m
    input_series:
      - series: 'tribeline_ack_duration_seconds_bucket{job="shop",member="a",le="0.25"}'
        values: 0+100x17 1790+90x22
      - series: 'tribeline_ack_duration_seconds_bucket{job="shop",member="a",le="0.5"}'
        values: 0+100x40
      - series: 'tribeline_ack_duration_seconds_bucket{job="shop",member="a",le="+Inf"}'
        values: 0+100x40
    alert_rule_test:
      - { alertname: TribelineSlowAcknowledgements, eval_time: 19m, exp_alerts: [] }
      - alertname: TribelineSlowAcknowledgements
        eval_time: 35m
        exp_alerts:
          - exp_labels: { job: shop, severity: warning, member: a }
            exp_annotations:
              summary: "Writes of a wait over 250 ms. Check the network and the load of the other members."

  - interval: 1m
    input_series:
      - series: 'tribeline_leader{job="shop",member="a",name="mail"}'
        values: 1x15 0x3 1x1 0x20
      - series: 'tribeline_leader{job="shop",member="b",name="mail"}'
        values: 0x40
    alert_rule_test:
      - { alertname: TribelineNoLeader, eval_time: 19m, exp_alerts: [] }
      - alertname: TribelineNoLeader
        eval_time: 35m
        exp_alerts:
          - exp_labels: { job: shop, severity: warning, name: mail }
            exp_annotations:
              summary: "Nobody leads mail, so its jobs do not run."

  - interval: 1m
    input_series:
      # Down for ten minutes, and back under a new name without the sessions.
      - series: 'tribeline_uptime_seconds{job="shop",member="a"}'
        values: 9000+60x17 stale
      - series: 'tribeline_sessions{job="shop",member="a"}'
        values: 1000x17 stale
      - series: 'tribeline_uptime_seconds{job="shop",member="b"}'
        values: _x28 0+60x22
      - series: 'tribeline_sessions{job="shop",member="b"}'
        values: _x28 0+20x22
      # The sessions return from the disk.
      - series: 'tribeline_uptime_seconds{job="persisted",member="a"}'
        values: 9000+60x17 0+60x22
      - series: 'tribeline_sessions{job="persisted",member="a"}'
        values: 1000x17 0 1000x21
      # Sessions expire, and only one member restarts.
      - series: 'tribeline_uptime_seconds{job="expired",member="a"}'
        values: 9000+60x17 0+60x22
      - series: 'tribeline_sessions{job="expired",member="a"}'
        values: 1000x17 100x22
      - series: 'tribeline_uptime_seconds{job="expired",member="b"}'
        values: 9000+60x40
      - series: 'tribeline_sessions{job="expired",member="b"}'
        values: 1000x17 100x22
      # Too few sessions to tell.
      - series: 'tribeline_uptime_seconds{job="quiet",member="a"}'
        values: 9000+60x17 0+60x22
      - series: 'tribeline_sessions{job="quiet",member="a"}'
        values: 3x17 0x22
    alert_rule_test:
      - { alertname: TribelineSessionsLost, eval_time: 18m, exp_alerts: [] }
      - { alertname: TribelineSessionsLost, eval_time: 25m, exp_alerts: [] }
      - alertname: TribelineSessionsLost
        eval_time: 35m
        exp_alerts:
          - exp_labels: { job: shop, severity: critical }
            exp_annotations:
              summary: "All members restarted, and most sessions are gone. Set the option persist, or check its folder."
      - { alertname: TribelineSessionsLost, eval_time: 45m, exp_alerts: [] }
