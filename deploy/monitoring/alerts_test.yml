# Each alert is silent just before its time, fires, and resolves. Series have one sample
# a minute; "1x9 0x19" is ten ones, then twenty zeros. Most faults last from minute 10 to 29.
rule_files: [alerts.yml]
evaluation_interval: 1m
tests:
  - interval: 1m
    input_series:
      - {series: 'up{job="slim-cp", instance="cp-1"}', values: 1x9 0x19 1x30}
      - {series: 'up{job="slim-cp", instance="cp-2"}', values: 0x60}
    alert_rule_test:
      - {alertname: SlimCPDown, eval_time: 11m}
      - alertname: SlimCPDown
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: critical, job: slim-cp}
            exp_annotations:
              summary: Prometheus reaches no replica.
              description: "Either all replicas are down, or they are not scraped. No other alert can fire."
              runbook_url: https://github.com/slim-cp/slim-cp/blob/main/docs/troubleshooting.md#a-replica-is-down
      - {alertname: SlimCPDown, eval_time: 30m}

  # Service discovery lists no replica.
  - interval: 1m
    input_series:
      - {series: 'up{job="slim-cp", instance="cp-1"}', values: 1x9 stale _x19 1x30}
    alert_rule_test:
      - {alertname: SlimCPDown, eval_time: 11m}
      - alertname: SlimCPDown
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: Prometheus reaches no replica.
              description: "Either all replicas are down, or they are not scraped. No other alert can fire."
              runbook_url: https://github.com/slim-cp/slim-cp/blob/main/docs/troubleshooting.md#a-replica-is-down
      - {alertname: SlimCPDown, eval_time: 30m}

  # Sidecars that are down are no replicas, whether their job's name or their metrics show it.
  - interval: 1m
    input_series:
      - {series: 'up{job="slim-cp", instance="cp-1"}', values: 1x60}
      - {series: 'up{job="slim-cp-sidecar", instance="paris"}', values: 0x60}
      - {series: 'up{job="slim-cp-sites", instance="berlin"}', values: 1x9 0x50}
      - {series: 'slimcp_sidecar_attached{job="slim-cp-sites", instance="berlin"}', values: 1x9 stale}
    alert_rule_test:
      - {alertname: SlimCPDown, eval_time: 50m}
      - {alertname: SlimCPReplicaDown, eval_time: 50m}

  # Sidecars that are up do not hide that no replica is scraped, not even one in the replicas' job.
  - interval: 1m
    input_series:
      - {series: 'up{job="slim-cp", instance="cp-1"}', values: 1x9 stale}
      - {series: 'up{job="slim-cp-sidecar", instance="paris"}', values: 1x60}
      - {series: 'up{job="slim-cp", instance="berlin"}', values: 1x60}
      - {series: 'slimcp_sidecar_attached{job="slim-cp", instance="berlin"}', values: 1x60}
    alert_rule_test:
      - alertname: SlimCPDown
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: Prometheus reaches no replica.
              description: "Either all replicas are down, or they are not scraped. No other alert can fire."
              runbook_url: https://github.com/slim-cp/slim-cp/blob/main/docs/troubleshooting.md#a-replica-is-down

  # From minute 40 the quorum is lost, which has its own alert.
  - interval: 1m
    input_series:
      - {series: 'slimcp_cluster_has_leader{job="slim-cp", instance="cp-1"}', values: 1x9 0x19 1x9 0x20}
      - {series: 'slimcp_cluster_has_leader{job="slim-cp", instance="cp-2"}', values: 0x60}
      - {series: 'slimcp_cluster_quorum_lost{job="slim-cp", instance="cp-1"}', values: 0x39 1x20}
    alert_rule_test:
      - {alertname: SlimCPNoLeader, eval_time: 10m}
      - alertname: SlimCPNoLeader
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: critical, job: slim-cp}
            exp_annotations:
              summary: The cluster has no leader.
              description: "Changes fail, and nodes cannot connect."
              runbook_url: https://github.com/slim-cp/slim-cp/blob/main/docs/troubleshooting.md#there-is-no-leader
      - {alertname: SlimCPNoLeader, eval_time: 30m}
      - {alertname: SlimCPNoLeader, eval_time: 50m}

  - interval: 1m
    input_series:
      - {series: 'slimcp_cluster_quorum_lost{job="slim-cp", instance="cp-1"}', values: 0x9 1x19 0x30}
      - {series: 'slimcp_cluster_quorum_lost{job="slim-cp", instance="cp-2"}', values: 1x60}
    alert_rule_test:
      - {alertname: SlimCPQuorumLost, eval_time: 10m}
      - alertname: SlimCPQuorumLost
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: critical, job: slim-cp}
            exp_annotations:
              summary: The cluster has lost its quorum.
              description: "No replica reaches a majority of the voters. Changes fail, and nodes cannot connect."
              runbook_url: https://github.com/slim-cp/slim-cp/blob/main/docs/troubleshooting.md#the-quorum-is-lost
      - {alertname: SlimCPQuorumLost, eval_time: 30m}

  - interval: 1m
    input_series:
      - {series: 'slimcp_cluster_states_differ{job="slim-cp", instance="cp-1"}', values: 0x9 1x19 0x30}
      - {series: 'slimcp_cluster_states_differ{job="slim-cp", instance="cp-2"}', values: 1x60}
      - {series: 'slimcp_cluster_is_leader{job="slim-cp", instance="cp-1"}', values: 1x60}
      - {series: 'slimcp_cluster_is_leader{job="slim-cp", instance="cp-2"}', values: 0x60}
    alert_rule_test:
      - {alertname: SlimCPStatesDiffer, eval_time: 9m}
      - alertname: SlimCPStatesDiffer
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: critical, job: slim-cp}
            exp_annotations:
              summary: Replicas have different states.
              description: "The leader found that the state hashes of the members differ."
              runbook_url: https://github.com/slim-cp/slim-cp/blob/main/docs/troubleshooting.md#replicas-have-different-states
      - {alertname: SlimCPStatesDiffer, eval_time: 30m}

  - interval: 1m
    input_series:
      - {series: 'slimcp_cluster_failure_tolerance{job="slim-cp", instance="cp-1"}', values: 1x9 0x19 1x30}
      - {series: 'slimcp_cluster_failure_tolerance{job="slim-cp", instance="cp-2"}', values: 0x60}
    alert_rule_test:
      - {alertname: SlimCPNoFailureTolerance, eval_time: 19m}
      - alertname: SlimCPNoFailureTolerance
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, job: slim-cp}
            exp_annotations:
              summary: The cluster cannot lose another replica.
              description: "The next failure stops all changes."
              runbook_url: https://github.com/slim-cp/slim-cp/blob/main/docs/troubleshooting.md#the-failure-tolerance-is-zero
      - {alertname: SlimCPNoFailureTolerance, eval_time: 30m}

  - interval: 1m
    input_series:
      - {series: 'slimcp_cluster_unhealthy_members{job="slim-cp", instance="cp-1"}', values: 0x9 1x19 0x30}
      - {series: 'slimcp_cluster_unhealthy_members{job="slim-cp", instance="cp-2"}', values: 2x60}
    alert_rule_test:
      - {alertname: SlimCPMemberUnhealthy, eval_time: 19m}
      - alertname: SlimCPMemberUnhealthy
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, job: slim-cp}
            exp_annotations:
              summary: A member of the cluster is unhealthy.
              description: "Unhealthy members: 1."
              runbook_url: https://github.com/slim-cp/slim-cp/blob/main/docs/troubleshooting.md#a-replica-is-down
      - {alertname: SlimCPMemberUnhealthy, eval_time: 30m}

  # cp-1 repairs itself at minute 10, and the folder is deleted at minute 20.
  - interval: 1m
    input_series:
      - {series: 'slimcp_cluster_self_repairs{job="slim-cp", instance="cp-1"}', values: 0x9 1x9 0x10}
    alert_rule_test:
      - {alertname: SlimCPReplicaRepaired, eval_time: 9m}
      - alertname: SlimCPReplicaRepaired
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: warning, job: slim-cp, instance: cp-1}
            exp_annotations:
              summary: A replica has repaired its files.
              description: "The status of cp-1 has the cause."
              runbook_url: https://github.com/slim-cp/slim-cp/blob/main/docs/troubleshooting.md#a-replica-has-repaired-itself
      - {alertname: SlimCPReplicaRepaired, eval_time: 21m}

  # A rolling restart from minute 20, and ten elections at minute 50.
  - interval: 1m
    input_series:
      - {series: 'slimcp_cluster_leader_changes_total{job="slim-cp", instance="cp-1"}', values: 1x19 2+1x4 6x24 16x30}
    alert_rule_test:
      - {alertname: SlimCPFrequentElections, eval_time: 30m}
      - {alertname: SlimCPFrequentElections, eval_time: 54m}
      - alertname: SlimCPFrequentElections
        eval_time: 55m
        exp_alerts:
          - exp_labels: {severity: warning, job: slim-cp}
            exp_annotations:
              summary: The leader changes often.
              description: "The leader changed more than six times in 15 minutes."
              runbook_url: https://github.com/slim-cp/slim-cp/blob/main/docs/troubleshooting.md#the-leader-changes-often
      - {alertname: SlimCPFrequentElections, eval_time: 66m}

  - interval: 1m
    input_series:
      - {series: 'up{job="slim-cp", instance="cp-1"}', values: 1x9 0x19 1x30}
      - {series: 'up{job="slim-cp", instance="cp-2"}', values: 1x60}
      - {series: 'up{job="other"}', values: 0x60}
    alert_rule_test:
      - {alertname: SlimCPReplicaDown, eval_time: 14m}
      - alertname: SlimCPReplicaDown
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, job: slim-cp, instance: cp-1}
            exp_annotations:
              summary: A replica is down.
              description: "Prometheus cannot scrape cp-1."
              runbook_url: https://github.com/slim-cp/slim-cp/blob/main/docs/troubleshooting.md#a-replica-is-down
      - {alertname: SlimCPReplicaDown, eval_time: 30m}

  - interval: 1m
    input_series:
      - {series: 'slimcp_health_check_ok{job="slim-cp", instance="cp-1", check="store"}', values: 1x9 0x19 1x30}
    alert_rule_test:
      - {alertname: SlimCPReplicaNotReady, eval_time: 14m}
      - alertname: SlimCPReplicaNotReady
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, job: slim-cp, instance: cp-1, check: store}
            exp_annotations:
              summary: A replica is not ready.
              description: "cp-1 fails the check store."
              runbook_url: https://github.com/slim-cp/slim-cp/blob/main/docs/troubleshooting.md#a-replica-is-not-ready
      - {alertname: SlimCPReplicaNotReady, eval_time: 30m}

  - interval: 1m
    input_series:
      - {series: 'slimcp_cluster_applied_lag_entries{job="slim-cp", instance="cp-1"}', values: 900x9 1100x19 900x30}
    alert_rule_test:
      - {alertname: SlimCPReplicaLagging, eval_time: 14m}
      - alertname: SlimCPReplicaLagging
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, job: slim-cp, instance: cp-1}
            exp_annotations:
              summary: A replica does not keep up.
              description: "cp-1 is 1100 entries behind."
              runbook_url: https://github.com/slim-cp/slim-cp/blob/main/docs/troubleshooting.md#a-replica-lags
      - {alertname: SlimCPReplicaLagging, eval_time: 30m}

  - interval: 1m
    input_series:
      - {series: 'slimcp_cluster_command_duration_seconds_bucket{job="slim-cp", instance="cp-1", type="register_node", le="1"}', values: 0+100x9 990+90x19 2800+100x30}
      - {series: 'slimcp_cluster_command_duration_seconds_bucket{job="slim-cp", instance="cp-1", type="register_node", le="2.5"}', values: 0+100x60}
      - {series: 'slimcp_cluster_command_duration_seconds_bucket{job="slim-cp", instance="cp-1", type="register_node", le="+Inf"}', values: 0+100x60}
    alert_rule_test:
      - {alertname: SlimCPSlowChanges, eval_time: 19m}
      - alertname: SlimCPSlowChanges
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, job: slim-cp, instance: cp-1}
            exp_annotations:
              summary: Changes are slow.
              description: "More than 1% of the changes through cp-1 take over a second."
              runbook_url: https://github.com/slim-cp/slim-cp/blob/main/docs/troubleshooting.md#changes-are-slow
      - {alertname: SlimCPSlowChanges, eval_time: 35m}

  - interval: 1m
    input_series:
      - {series: 'slimcp_budget_exhausted_total{job="slim-cp", instance="cp-1", listener="southbound"}', values: 2x9 3x50}
    alert_rule_test:
      - {alertname: SlimCPConnectionsExhausted, eval_time: 9m}
      - alertname: SlimCPConnectionsExhausted
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: warning, job: slim-cp, instance: cp-1, listener: southbound}
            exp_annotations:
              summary: A replica ran out of connections.
              description: "cp-1 used nearly all of its southbound connections."
              runbook_url: https://github.com/slim-cp/slim-cp/blob/main/docs/troubleshooting.md#connections-run-out
      - {alertname: SlimCPConnectionsExhausted, eval_time: 25m}

  # The certificate of cp-2 lasts an hour and is renewed in time.
  - interval: 1m
    input_series:
      - {series: 'slimcp_tls_certificate_expiry_timestamp_seconds{job="slim-cp", instance="cp-1", listener="cluster"}', values: 1210170x89 31536000x30}
      - {series: 'slimcp_tls_certificate_expiry_timestamp_seconds{job="slim-cp", instance="cp-2", listener="cluster"}', values: 3600x29 5400x29 7200x29 9000x30}
    alert_rule_test:
      - {alertname: SlimCPCertificateExpiring, eval_time: 69m}
      - alertname: SlimCPCertificateExpiring
        eval_time: 70m
        exp_alerts:
          - exp_labels: {severity: warning, job: slim-cp, instance: cp-1, listener: cluster}
            exp_annotations:
              summary: A certificate expires within 14 days.
              description: "The cluster certificate of cp-1 has not been renewed."
              runbook_url: https://github.com/slim-cp/slim-cp/blob/main/docs/troubleshooting.md#a-certificate-expires
      - {alertname: SlimCPCertificateExpiring, eval_time: 90m}

  # One snapshot succeeds, two fail, the next succeeds.
  - interval: 1m
    input_series:
      - {series: 'slimcp_snapshots_failures_total{job="slim-cp", instance="cp-1"}', values: 0x119 1x59 2x80}
      - {series: 'slimcp_snapshots_last_saved_timestamp_seconds{job="slim-cp", instance="cp-1"}', values: 0x59 3600x179 14400x20}
    alert_rule_test:
      - {alertname: SlimCPBackupFailed, eval_time: 178m}
      - alertname: SlimCPBackupFailed
        eval_time: 180m
        exp_alerts:
          - exp_labels: {severity: warning, job: slim-cp, instance: cp-1}
            exp_annotations:
              summary: Scheduled snapshots fail.
              description: "cp-1 has tried and failed to save a snapshot, with no success in two hours."
              runbook_url: https://github.com/slim-cp/slim-cp/blob/main/docs/troubleshooting.md#backups-fail
      - {alertname: SlimCPBackupFailed, eval_time: 240m}

  # cp-1 uploads once, misses the next hour, and recovers. cp-2 has no bucket, and cp-3 uploads each hour.
  - interval: 1m
    input_series:
      - {series: 'slimcp_snapshots_upload_interval_seconds{job="slim-cp", instance="cp-1"}', values: 3600x150}
      - {series: 'slimcp_snapshots_last_uploaded_timestamp_seconds{job="slim-cp", instance="cp-1"}', values: 0 60x119 7200x30}
      - {series: 'slimcp_snapshots_upload_interval_seconds{job="slim-cp", instance="cp-2"}', values: 0x150}
      - {series: 'slimcp_snapshots_last_uploaded_timestamp_seconds{job="slim-cp", instance="cp-2"}', values: 0x150}
      - {series: 'slimcp_snapshots_upload_interval_seconds{job="slim-cp", instance="cp-3"}', values: 3600x150}
      - {series: 'slimcp_snapshots_last_uploaded_timestamp_seconds{job="slim-cp", instance="cp-3"}', values: 0 60x59 3660x59 7260x30}
    alert_rule_test:
      - {alertname: SlimCPUploadFailed, eval_time: 91m}
      - alertname: SlimCPUploadFailed
        eval_time: 92m
        exp_alerts:
          - exp_labels: {severity: warning, job: slim-cp, instance: cp-1}
            exp_annotations:
              summary: Snapshots do not reach their bucket.
              description: "An upload of cp-1 is overdue; slim-cp cluster status gives the reason."
              runbook_url: https://github.com/slim-cp/slim-cp/blob/main/docs/troubleshooting.md#backups-fail
      - {alertname: SlimCPUploadFailed, eval_time: 122m}

  - interval: 1m
    input_series:
      - {series: 'slimcp_state_names_memory_ratio{job="slim-cp", instance="cp-1"}', values: 0.79x9 0.9x20 0.45x5}
    alert_rule_test:
      - {alertname: SlimCPNamesFillMemory, eval_time: 14m}
      - alertname: SlimCPNamesFillMemory
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, job: slim-cp}
            exp_annotations:
              summary: The names are about to fill the memory of the replicas.
              description: "They take 90% of it. Beyond that, new names get no routes."
              runbook_url: https://github.com/slim-cp/slim-cp/blob/main/docs/troubleshooting.md#a-limit-is-reached
      - {alertname: SlimCPNamesFillMemory, eval_time: 32m}

  # A schedule saves its first file only after five hours.
  - interval: 1m
    input_series:
      - {series: 'slimcp_snapshots_last_saved_timestamp_seconds{job="slim-cp", instance="cp-1"}', values: 0x299 18000x10}
      - {series: 'slimcp_snapshots_interval_seconds{job="slim-cp", instance="cp-1"}', values: 3600x310}
    alert_rule_test:
      - {alertname: SlimCPBackupOld, eval_time: 189m}
      - alertname: SlimCPBackupOld
        eval_time: 191m
        exp_alerts:
          - exp_labels: {severity: warning, job: slim-cp}
            exp_annotations:
              summary: There is no recent backup.
              description: "No replica has saved or verified a snapshot for three hours."
              runbook_url: https://github.com/slim-cp/slim-cp/blob/main/docs/troubleshooting.md#backups-fail
      - {alertname: SlimCPBackupOld, eval_time: 301m}

  # 0 means that there is no file yet, or no schedule.
  - interval: 1m
    input_series:
      - {series: 'slimcp_snapshots_last_saved_timestamp_seconds{job="slim-cp", instance="cp-1"}', values: 0x199 11970x199 24000x10}
    alert_rule_test:
      - {alertname: SlimCPBackupOld, eval_time: 199m}
      - {alertname: SlimCPBackupOld, eval_time: 389m}
      - alertname: SlimCPBackupOld
        eval_time: 390m
        exp_alerts:
          - exp_labels: {severity: warning, job: slim-cp}
            exp_annotations:
              summary: There is no recent backup.
              description: "No replica has saved or verified a snapshot for three hours."
              runbook_url: https://github.com/slim-cp/slim-cp/blob/main/docs/troubleshooting.md#backups-fail
      - {alertname: SlimCPBackupOld, eval_time: 400m}

  - interval: 1m
    input_series:
      - {series: 'slimcp_log_dropped_lines_total{job="slim-cp", instance="cp-1", stream="stderr"}', values: 2x9 30x50}
    alert_rule_test:
      - {alertname: SlimCPLogLinesDropped, eval_time: 9m}
      - alertname: SlimCPLogLinesDropped
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: warning, job: slim-cp, instance: cp-1, stream: stderr}
            exp_annotations:
              summary: A log has gaps.
              description: "cp-1 dropped lines of stderr."
              runbook_url: https://github.com/slim-cp/slim-cp/blob/main/docs/troubleshooting.md#the-log-has-gaps
      - {alertname: SlimCPLogLinesDropped, eval_time: 25m}

  # The replica restarts at minute 5.
  - interval: 1m
    input_series:
      - {series: 'slimcp_southbound_refusals_total{job="slim-cp", instance="cp-1", reason="bad_token"}', values: 2x4 0x4 1x50}
    alert_rule_test:
      - {alertname: SlimCPNodesRefused, eval_time: 9m}
      - alertname: SlimCPNodesRefused
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: warning, job: slim-cp, reason: bad_token}
            exp_annotations:
              summary: Nodes were refused.
              description: "The reason is bad_token. Fix the cause, or stop the node. Sidecars and nodes of SLIM 3.6.1 or later try again by themselves, and the alert lasts while they are refused. An older node without a sidecar needs a restart."
              runbook_url: https://github.com/slim-cp/slim-cp/blob/main/docs/troubleshooting.md#a-node-is-refused
      - {alertname: SlimCPNodesRefused, eval_time: 25m}

  - interval: 1m
    input_series:
      - {series: 'slimcp_state_unlinked_pairs{job="slim-cp", instance="cp-1"}', values: 0x9 2x19 0x30}
      - {series: 'slimcp_state_unlinked_pairs{job="slim-cp", instance="cp-2"}', values: 7x60}
      - {series: 'slimcp_cluster_is_leader{job="slim-cp", instance="cp-1"}', values: 1x60}
      - {series: 'slimcp_cluster_is_leader{job="slim-cp", instance="cp-2"}', values: 0x60}
    alert_rule_test:
      - {alertname: SlimCPGroupsUnlinked, eval_time: 14m}
      - alertname: SlimCPGroupsUnlinked
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, job: slim-cp}
            exp_annotations:
              summary: Groups that should be linked have no link.
              description: "Pairs of groups without a link: 2."
              runbook_url: https://github.com/slim-cp/slim-cp/blob/main/docs/troubleshooting.md#two-groups-are-not-linked
      - {alertname: SlimCPGroupsUnlinked, eval_time: 30m}

  # Rules that only report raise no alert.
  - interval: 1m
    input_series:
      - {series: 'slimcp_state_refused_announcements{job="slim-cp", instance="cp-1", mode="report"}', values: 2x9 0x30}
      - {series: 'slimcp_state_refused_announcements{job="slim-cp", instance="cp-1", mode="enforce"}', values: 0x9 2x9 0x20}
      - {series: 'slimcp_cluster_is_leader{job="slim-cp", instance="cp-1"}', values: 1x40}
    alert_rule_test:
      - {alertname: SlimCPNamesRefused, eval_time: 14m}
      - alertname: SlimCPNamesRefused
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, job: slim-cp}
            exp_annotations:
              summary: Applications announce names that a rule gives to other groups.
              description: "Announcements without routes: 2. slim-cp status names them."
              runbook_url: https://github.com/slim-cp/slim-cp/blob/main/docs/troubleshooting.md#messages-do-not-arrive
      - {alertname: SlimCPNamesRefused, eval_time: 20m}

  # A group was restarted in the wrong order, and then in the right one.
  - interval: 1m
    input_series:
      - {series: 'slimcp_state_faulty_sibling_routes{job="slim-cp", instance="cp-1", node_id="a/a1"}', values: _x10 3x9 stale}
      - {series: 'slimcp_state_faulty_sibling_routes{job="slim-cp", instance="cp-2", node_id="a/a2"}', values: 1x60}
      - {series: 'slimcp_cluster_is_leader{job="slim-cp", instance="cp-1"}', values: 1x60}
      - {series: 'slimcp_cluster_is_leader{job="slim-cp", instance="cp-2"}', values: 0x60}
    alert_rule_test:
      - {alertname: SlimCPSiblingRoutes, eval_time: 10m}
      - alertname: SlimCPSiblingRoutes
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: warning, job: slim-cp, node_id: a/a1}
            exp_annotations:
              summary: A node has lost track of its peers, and loses messages.
              description: "Names with a faulty route at node a/a1: 3. slim-cp status lists them. At a site of pods, delete the node's pod. Elsewhere, gracefully restart the nodes of its group, lowest id first. If there are three or more, drain each for its restart."
              runbook_url: https://github.com/slim-cp/slim-cp/blob/main/docs/troubleshooting.md#messages-do-not-arrive
      - {alertname: SlimCPSiblingRoutes, eval_time: 21m}

  # A site is down. The follower's count, which lags, is not looked at.
  - interval: 1m
    input_series:
      - {series: 'slimcp_state_delivery_risks{job="slim-cp", instance="cp-1", reason="group_disconnected"}', values: 0x9 1x9 0x40}
      - {series: 'slimcp_state_delivery_risks{job="slim-cp", instance="cp-1", reason="route_stale"}', values: 0x60}
      - {series: 'slimcp_state_delivery_risks{job="slim-cp", instance="cp-2", reason="route_stale"}', values: 3x60}
      - {series: 'slimcp_cluster_is_leader{job="slim-cp", instance="cp-1"}', values: 1x60}
      - {series: 'slimcp_cluster_is_leader{job="slim-cp", instance="cp-2"}', values: 0x60}
    alert_rule_test:
      - {alertname: SlimCPMessagesAtRisk, eval_time: 10m}
      - alertname: SlimCPMessagesAtRisk
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: warning, job: slim-cp, reason: group_disconnected}
            exp_annotations:
              summary: Messages between applications may be lost.
              description: "Findings with the reason group_disconnected: 1. slim-cp status names them."
              runbook_url: https://github.com/slim-cp/slim-cp/blob/main/docs/troubleshooting.md#messages-do-not-arrive
      - {alertname: SlimCPMessagesAtRisk, eval_time: 20m}

  # A sender waits for ten minutes. That fires one alert, and not the general one too.
  - interval: 1m
    input_series:
      - {series: 'slimcp_state_delivery_risks{job="slim-cp", instance="cp-1", reason="messages_stalled"}', values: 0x9 1x9 0x40}
      - {series: 'slimcp_cluster_is_leader{job="slim-cp", instance="cp-1"}', values: 1x60}
    alert_rule_test:
      - {alertname: SlimCPMessagesStall, eval_time: 10m}
      - alertname: SlimCPMessagesStall
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: warning, job: slim-cp}
            exp_annotations:
              summary: A site does not take its messages, so they are dropped or hold up others.
              description: "Such sites: 1. slim-cp status names them, with what waits and what was dropped."
              runbook_url: https://github.com/slim-cp/slim-cp/blob/main/docs/troubleshooting.md#messages-stall
      - {alertname: SlimCPMessagesAtRisk, eval_time: 11m}
      - {alertname: SlimCPMessagesStall, eval_time: 20m}

  # A service lacks instances for ten minutes. The follower's count is not looked at.
  - interval: 1m
    input_series:
      - {series: 'slimcp_state_missing_instances{job="slim-cp", instance="cp-1", service=""}', values: 0x60}
      - {series: 'slimcp_state_missing_instances{job="slim-cp", instance="cp-1", service="acme/shop/cart"}', values: _x10 2x9 stale}
      - {series: 'slimcp_state_missing_instances{job="slim-cp", instance="cp-2", service="acme/shop/pay"}', values: 1x60}
      - {series: 'slimcp_state_delivery_risks{job="slim-cp", instance="cp-1", reason="too_few_instances"}', values: 0x9 1x9 0x40}
      - {series: 'slimcp_cluster_is_leader{job="slim-cp", instance="cp-1"}', values: 1x60}
      - {series: 'slimcp_cluster_is_leader{job="slim-cp", instance="cp-2"}', values: 0x60}
    alert_rule_test:
      - {alertname: SlimCPTooFewInstances, eval_time: 10m}
      - alertname: SlimCPTooFewInstances
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: warning, job: slim-cp, service: acme/shop/cart}
            exp_annotations:
              summary: A service has fewer reachable instances than its rule asks for.
              description: "Instances that acme/shop/cart lacks: 2."
              runbook_url: https://github.com/slim-cp/slim-cp/blob/main/docs/troubleshooting.md#a-service-has-too-few-instances
      - {alertname: SlimCPMessagesAtRisk, eval_time: 11m}
      - {alertname: SlimCPTooFewInstances, eval_time: 21m}

  # One of two hubs is down for 20 minutes, and then both. The follower's count is not looked at.
  - interval: 1m
    input_series:
      - {series: 'slimcp_state_hubs_down{job="slim-cp", instance="cp-1", impact="none"}', values: 0x9 1x19 0x30}
      - {series: 'slimcp_state_hubs_down{job="slim-cp", instance="cp-1", impact="loss"}', values: 0x29 2x9 0x20}
      - {series: 'slimcp_state_hubs_down{job="slim-cp", instance="cp-2", impact="loss"}', values: 1x60}
      - {series: 'slimcp_cluster_is_leader{job="slim-cp", instance="cp-1"}', values: 1x60}
      - {series: 'slimcp_cluster_is_leader{job="slim-cp", instance="cp-2"}', values: 0x60}
    alert_rule_test:
      - {alertname: SlimCPSpareHubDown, eval_time: 19m}
      - alertname: SlimCPSpareHubDown
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, job: slim-cp}
            exp_annotations:
              summary: A hub is down, and messages go around it.
              description: "Such hubs: 1. slim-cp status names them, and what the next failure would cost."
              runbook_url: https://github.com/slim-cp/slim-cp/blob/main/docs/troubleshooting.md#a-hub-is-down
      - {alertname: SlimCPSpareHubDown, eval_time: 30m}
      - {alertname: SlimCPHubDown, eval_time: 30m}
      - alertname: SlimCPHubDown
        eval_time: 31m
        exp_alerts:
          - exp_labels: {severity: critical, job: slim-cp}
            exp_annotations:
              summary: A hub is down, and messages are lost.
              description: "Hubs that are down with no way around them, or with a service's last instance: 2. slim-cp status names them."
              runbook_url: https://github.com/slim-cp/slim-cp/blob/main/docs/troubleshooting.md#a-hub-is-down
      - {alertname: SlimCPHubDown, eval_time: 40m}

  # The link is first pending, then failed.
  - interval: 1m
    input_series:
      - {series: 'slimcp_state_links{job="slim-cp", instance="cp-1", status="pending"}', values: 0x9 1x2 0x47}
      - {series: 'slimcp_state_links{job="slim-cp", instance="cp-1", status="failed"}', values: 0x12 1x16 0x30}
      - {series: 'slimcp_state_links{job="slim-cp", instance="cp-1", status="applied"}', values: 5x60}
      - {series: 'slimcp_state_links{job="slim-cp", instance="cp-2", status="failed"}', values: 7x60}
      - {series: 'slimcp_cluster_is_leader{job="slim-cp", instance="cp-1"}', values: 1x60}
      - {series: 'slimcp_cluster_is_leader{job="slim-cp", instance="cp-2"}', values: 0x60}
    alert_rule_test:
      - {alertname: SlimCPLinksDown, eval_time: 14m}
      - alertname: SlimCPLinksDown
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, job: slim-cp}
            exp_annotations:
              summary: Links do not come up.
              description: "Links that are not up: 1."
              runbook_url: https://github.com/slim-cp/slim-cp/blob/main/docs/troubleshooting.md#two-groups-are-not-linked
      - {alertname: SlimCPLinksDown, eval_time: 30m}

  - interval: 1m
    input_series:
      - {series: 'slimcp_state_overdue_nodes{job="slim-cp", instance="cp-1"}', values: 0x9 3x8 0 3x9 0x30}
      - {series: 'slimcp_state_routes{job="slim-cp", instance="cp-1", status="pending"}', values: 50x60}
      - {series: 'slimcp_state_overdue_nodes{job="slim-cp", instance="cp-2"}', values: 7x60}
      - {series: 'slimcp_cluster_is_leader{job="slim-cp", instance="cp-1"}', values: 1x60}
      - {series: 'slimcp_cluster_is_leader{job="slim-cp", instance="cp-2"}', values: 0x60}
    alert_rule_test:
      - {alertname: SlimCPRoutesNotApplied, eval_time: 24m}
      - alertname: SlimCPRoutesNotApplied
        eval_time: 25m
        exp_alerts:
          - exp_labels: {severity: warning, job: slim-cp}
            exp_annotations:
              summary: Nodes lack routes.
              description: "Nodes with routes that are overdue or have failed: 3."
              runbook_url: https://github.com/slim-cp/slim-cp/blob/main/docs/troubleshooting.md#routes-are-overdue
      - {alertname: SlimCPRoutesNotApplied, eval_time: 31m}

  - interval: 1m
    input_series:
      - {series: 'slimcp_state_limit_reached{job="slim-cp", instance="cp-1", limit="groups"}', values: 0x9 1x19 0x30}
      - {series: 'slimcp_state_limit_reached{job="slim-cp", instance="cp-2", limit="groups"}', values: 1x60}
      - {series: 'slimcp_cluster_is_leader{job="slim-cp", instance="cp-1"}', values: 1x60}
      - {series: 'slimcp_cluster_is_leader{job="slim-cp", instance="cp-2"}', values: 0x60}
    alert_rule_test:
      - {alertname: SlimCPLimitReached, eval_time: 14m}
      - alertname: SlimCPLimitReached
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, job: slim-cp, limit: groups}
            exp_annotations:
              summary: The fleet has reached a limit.
              description: "limits.groups keeps further nodes, links or names out."
              runbook_url: https://github.com/slim-cp/slim-cp/blob/main/docs/troubleshooting.md#a-limit-is-reached
      - {alertname: SlimCPLimitReached, eval_time: 30m}
