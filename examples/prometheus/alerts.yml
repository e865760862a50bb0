# Add this file to rule_files in prometheus.yml. The rules expect one job for each cluster, scraped at least once a minute.
# The rate windows are shorter than "for", so that a single burst raises no alert.
groups:
  - name: tribeline
    rules:
      - alert: TribelineProblems
        expr: max by (job) (tribeline_cluster_problems) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'The cluster has a problem. Run "tribeline status" or open the dashboard.'

      - alert: TribelineMemberNotReady
        expr: max by (job, member) (tribeline_ready) == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.member }} is not ready. Its /ready response says why."

      # Pub/sub buffers are left out, because they drop old messages by design. If a full cache is normal for you, leave out "caches" too.
      - alert: TribelineLimitNearlyFull
        expr: max by (job, member, kind, name) (tribeline_limit_usage_ratio{kind!="pubsub"}) >= 0.8
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.member }} uses {{ $value | humanizePercentage }} of its limit for {{ $labels.kind }}. Run "tribeline status".'

      - alert: TribelineRequestsUnavailable
        expr: sum by (job, cause) (rate(tribeline_requests_unavailable_total[3m])) > 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "Requests fail with status 503 ({{ $labels.cause }})."

      - alert: TribelineStaleResponses
        expr: sum by (job, member) (rate(tribeline_requests_stale_total[3m])) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.member }} serves stale sessions. Check its connections to the other members."

      - alert: TribelineWritesNotReplicated
        expr: sum by (job, member) (rate(tribeline_shortfalls_total[3m])) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Writes of {{ $labels.member }} have too few copies. Check that the other members run."

      - alert: TribelineSlowAcknowledgements
        expr: histogram_quantile(0.99, sum by (job, member, le) (rate(tribeline_ack_duration_seconds_bucket[3m]))) > 0.25
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Writes of {{ $labels.member }} wait over 250 ms. Check the network and the load of the other members."

      - alert: TribelineNoLeader
        expr: sum by (job, name) (tribeline_leader) == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Nobody leads {{ $labels.name }}, so its jobs do not run."

      # No member is older than 15 minutes, and over half of at least 10 sessions are gone. It fires early, because users log in again.
      # Remove it if the sessions are in PostgreSQL or Redis: the members then count only those that they have cached.
      - alert: TribelineSessionsLost
        expr: |
          max by (job) (tribeline_uptime_seconds) < 900
          and
          max by (job) (tribeline_sessions) < (max by (job) (max_over_time(tribeline_sessions[30m])) >= 10) / 2
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "All members restarted, and most sessions are gone. Set the option persist, or check its folder."
