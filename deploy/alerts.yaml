# Prometheus alerting rules for Balsa. Add this file to `rule_files`. docs/metrics.md says which entry points each alert is for.
# A host's series have the label `group`, so its alerts name the group.
groups:
  - name: balsa
    rules:
      - alert: BalsaNoLeader
        expr: balsa_has_leader == 0
        for: 1m
        labels: { severity: critical }
        annotations: { summary: 'This member knows no leader, so its writes fail.' }
      - alert: BalsaFrequentLeaderChanges
        expr: increase(balsa_leader_changes_total[15m]) > 3
        labels: { severity: warning }
        annotations: { summary: 'The leader has changed more than three times in 15 minutes.' }
      - alert: BalsaUnknownOutcomes
        expr: rate(balsa_proposals_total{outcome="unknown"}[5m]) > 0
        labels: { severity: warning }
        annotations: { summary: 'Writes end with an unknown outcome.' }
      - alert: BalsaLowDiskSpace
        expr: min without (group) (balsa_disk_free_bytes) < 2 * 1024 ^ 3
        for: 1m
        labels: { severity: critical }
        annotations: { summary: 'The disk of the data directory has less than 2 GiB left.' }
      - alert: BalsaSlowDisk
        expr: histogram_quantile(0.99, sum without (group) (rate(balsa_disk_sync_duration_seconds_bucket[5m]))) > 0.05
        for: 2m
        labels: { severity: warning }
        annotations: { summary: 'One fsync in a hundred takes over 50 ms.' }
      - alert: BalsaSlowEventLoop
        expr: balsa_event_loop_delay_seconds{quantile="p99"} > 0.05
        for: 2m
        labels: { severity: warning }
        annotations: { summary: 'The event loop is over 50 ms late.' }
      - alert: BalsaGroupNotRunning
        expr: max without (state) (balsa_group_state{state!~"running|closed"}) == 1
        for: 2m
        labels: { severity: critical }
        annotations: { summary: "A group does not run on this host. The host's list() says why." }
      - alert: BalsaDivergedMembers
        expr: balsa_diverged_members > 0
        labels: { severity: critical }
        annotations: { summary: 'Members have different states at the same log index.' }
      - alert: BalsaJobsWaiting
        expr: balsa_jobs_oldest_seconds > 300
        labels: { severity: warning }
        annotations: { summary: 'A job has waited over five minutes for a worker.' }
      - alert: BalsaDeadJobs
        expr: balsa_jobs{state="dead"} > 0
        labels: { severity: warning }
        annotations: { summary: 'A job has failed for good.' }
      - alert: BalsaTlsFailures
        expr: rate(balsa_client_connections_cut_total{reason="tls"}[5m]) > 0
        labels: { severity: warning }
        annotations: { summary: 'TLS handshakes fail on the client port. The log gives the cause.' }
