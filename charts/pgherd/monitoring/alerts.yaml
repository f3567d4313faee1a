# Prometheus alerts. Use this file in rule_files, or let the chart create a PrometheusRule from it.
#
# A critical alert should page. A warning can wait until morning. Each alert has a runbook in docs/runbooks.
#
# The rules build on each other, so they must stay in one group and in this order:
#
# 1. `pgherd:symptom` is a fault that the leading operator reports now. The thresholds are here.
# 2. `pgherd:problem` keeps the symptoms while no operator reports, and drops those of stopped clusters.
# 3. An alert fires when its problem has lasted.
#
# The label `cluster` is the Kubernetes cluster, if Prometheus serves several.
groups:
- name: pgherd
  interval: 30s
  rules:

  # 1. Symptoms

  - record: pgherd:symptom
    labels: {alertname: PostgresTakesNoWrites}
    # Ready is unknown if the leader neither answers nor renews its lock. Poolers count only while there is a primary.
    expr: |
      (
        group without (condition, status, reason) (
          pgherd_cluster_condition{condition="Ready"} == 0
          or pgherd_cluster_problem_timestamp_seconds{condition="Ready", status="Unknown"}
        )
        or on (cluster, namespace, postgresql)
          (pgherd_cluster_pooler_pods_ready == 0 and pgherd_cluster_pooler_pods_wanted > 0)
      )
      unless on (cluster, namespace, postgresql) pgherd_cluster_status{status=~"Creating|CreateFailed|Invalid"}
      unless on (cluster, namespace, postgresql)
        pgherd_cluster_problem_timestamp_seconds{reason=~"Hibernated|NoInstances"}

  - record: pgherd:symptom
    labels: {alertname: PostgresArchiveStands}
    # Nothing is recoverable before the first backup, so the condition counts too. Only a primary can report the cure.
    expr: |
      time() - pgherd_cluster_recoverable_until_timestamp_seconds > 900
      or time() - min without (condition, status, reason) (
        pgherd_cluster_problem_timestamp_seconds{condition="Archiving", status="False", reason!="ArchiveOff"}
      ) > 900
      or on (cluster, namespace, postgresql) (
        pgherd:problem{alertname="PostgresArchiveStands"}
        and on (cluster, namespace, postgresql)
          pgherd_cluster_problem_timestamp_seconds{condition=~"Ready|Archiving", reason=~"NoPrimary|Unknown"}
      )

  - record: pgherd:volume_free_ratio
    expr: |
      min without (instance, pod, node, member) (
        label_replace(1 - pgherd_cluster_volume_used_ratio, "persistentvolumeclaim", "pgdata-$1", "member", "(.+)")
        or label_replace(1 - pgherd_cluster_wal_volume_used_ratio, "persistentvolumeclaim", "pgwal-$1", "member", "(.+)")
      )

  - record: pgherd:symptom
    labels: {alertname: PostgresVolumeFillsUp}
    # The volume is nearly full, or the trend of three hours fills it within six.
    expr: |
      (
        pgherd:volume_free_ratio < 0.05
        or (pgherd:volume_free_ratio < 0.25 and predict_linear(pgherd:volume_free_ratio[3h], 6 * 3600) < 0)
      )
      unless on (cluster, namespace, persistentvolumeclaim) kubelet_volume_stats_capacity_bytes

  - record: pgherd:symptom
    labels: {alertname: PostgresTransactionIdsRunOut}
    # PostgreSQL rejects writes at about 2.1e9. Autovacuum is forced at 2e8, so it has been failing for a long time.
    expr: pgherd_cluster_transaction_id_age > 1.2e9

  - record: pgherd:symptom
    labels: {alertname: PostgresClaimDeleted}
    # The reason ClaimDeleted is not used, because a failing step hides it.
    expr: pgherd_cluster_deleted_claims > 0

  - record: pgherd:symptom
    labels: {alertname: PostgresNotRestorable}
    expr: |
      max without (status, reason) (
        pgherd_cluster_problem_timestamp_seconds{condition="BackedUp", reason=~"NotRestorable|CorruptPages"}
      )

  - record: pgherd:symptom
    labels: {alertname: PostgresCommitsLeftBehind}
    expr: pgherd_cluster_condition{condition="Recovered"} == 0

  - record: pgherd:symptom
    labels: {alertname: PostgresTwoWriters}
    expr: max without (status, reason) (pgherd_cluster_problem_timestamp_seconds{reason="TwoWriters"})

  - record: pgherd:symptom
    labels: {alertname: PostgresWithoutSpare}
    expr: |
      (pgherd_cluster_members_wanted > 1 and pgherd_cluster_members_ready < 2)
      or pgherd_cluster_condition{condition="Paused"} == 1

  - record: pgherd:symptom
    labels: {alertname: PostgresBackupTooOld}
    expr: |
      time() - pgherd_cluster_base_backup_timestamp_seconds > 36 * 3600
      or (
        pgherd_cluster_condition{condition=~"BackedUp|BackupProved|Dumped"} == 0
        unless ignoring (alertname) pgherd:symptom{alertname="PostgresNotRestorable"}
        unless ignoring (status, reason) pgherd_cluster_problem_timestamp_seconds{reason="NoArchive"}
      )

  - record: pgherd:symptom
    labels: {alertname: PostgresSlow}
    # The cause is dropped, because it can change during an incident.
    expr: max without (cause) (pgherd_cluster_held_up_sessions) > 0

  - record: pgherd:symptom
    labels: {alertname: PostgresStandbyStale}
    # If the age is unknown (NaN), the condition decides.
    expr: |
      pgherd_cluster_standby_data_age_seconds > 300
      or (
        pgherd_cluster_condition{condition="Replicating"} == 0
        and on (cluster, namespace, postgresql) pgherd_cluster_standby_data_age_seconds
        unless on (cluster, namespace, postgresql) pgherd_cluster_standby_data_age_seconds >= 0
      )

  - record: pgherd:symptom
    labels: {alertname: PostgresReplicaLags}
    expr: |
      pgherd_cluster_replica_lag_bytes > 1e9
      or on (cluster, namespace, postgresql) (
        pgherd_cluster_condition{condition="Replicating"} == 0
        unless on (cluster, namespace, postgresql)
          pgherd:symptom{alertname=~"PostgresWithoutSpare|PostgresStandbyStale|PostgresTwoWriters", condition!="Paused"}
      )

  - record: pgherd:symptom
    labels: {alertname: PostgresSlotStalls}
    # Excludes members, upgrades and running imports. The label `kind` marks slots that could not be read.
    expr: |
      pgherd_cluster_stalled_slot_bytes > 0
      or pgherd_cluster_unread_seconds{kind="slots"} > 6 * 3600
      or max without (status, reason) (pgherd_cluster_problem_timestamp_seconds{reason="SlotLost"})

  - record: pgherd:symptom
    labels: {alertname: PostgresSequenceRunsOut}
    # The label `kind` marks sequences that could not be read.
    expr: pgherd_cluster_sequence_used_ratio > 0.8 or pgherd_cluster_unread_seconds{kind="sequences"} > 6 * 3600

  - record: pgherd:symptom
    labels: {alertname: PostgresChangeStuck}
    # An unprocessed or invalid manifest, a failing step, or a cluster that does not start or end.
    expr: |
      max without (condition, status) (
        pgherd_cluster_generation != pgherd_cluster_observed_generation
        or pgherd_cluster_steps_pending > 0
        or pgherd_cluster_status{status=~"Creating|CreateFailed"}
        or pgherd_cluster_deleting
        or pgherd_cluster_condition{condition="ConfigurationValid"} == 0
        or (
          pgherd_cluster_condition{condition="Degraded"} == 1
          unless on (cluster, namespace, postgresql)
            pgherd:symptom{alertname=~"PostgresWithoutSpare|PostgresClaimDeleted", condition!="Paused"}
        )
      )

  - record: pgherd:symptom
    labels: {alertname: PostgresCertificateExpires}
    expr: pgherd_cluster_certificate_expiry_timestamp_seconds - time() < 7 * 86400

  - record: pgherd:symptom
    labels: {alertname: PostgresDiffersFromManifest}
    # A change can wait days for its maintenance window.
    expr: |
      pgherd_cluster_condition{condition="InSync"} == 0
      unless on (cluster, namespace, postgresql) pgherd_cluster_condition{condition="Reconciling"} == 1

  - record: pgherd:symptom
    labels: {alertname: PostgresStateUnknown}
    # Known causes have their own alerts. SurvivesZoneLoss stays unknown on nodes without zones, and ReplicationSlots
    # without enable_database_access.
    expr: |
      count without (condition, status, reason) (
        pgherd_cluster_problem_timestamp_seconds{reason="Unknown", condition!~"SurvivesZoneLoss|ReplicationSlots"}
        or pgherd_cluster_unobserved
      )
      unless on (cluster, namespace, postgresql) (
        pgherd_cluster_problem_timestamp_seconds{condition=~"Ready|ConfigurationValid"}
        or pgherd_cluster_problem_timestamp_seconds{reason="NotArchived"}
        or pgherd_cluster_condition{condition="Degraded"} == 1
      )

  # 2. Problems

  - record: pgherd:silent_installation
    # Only a leader with complete caches exports pgherd_clusters.
    expr: |
      group by (cluster, namespace, job) (last_over_time(pgherd_clusters[1h]))
      unless on (cluster, namespace) pgherd_clusters

  - record: pgherd:unreported
    # A cluster that disappears while its operator reports was deleted.
    expr: |
      group by (cluster, namespace, postgresql) (
        (
          last_over_time(pgherd_cluster_generation[1h])
          and on (cluster, job) pgherd:silent_installation
          unless on (cluster, namespace, postgresql) pgherd_cluster_generation
        )
        or pgherd_cluster_unobserved
      )

  - record: pgherd:problem
    # A problem ends on evidence, so this rule reads its own last result. The range covers two evaluations, because a
    # scrape can arrive between two rules.
    expr: |
      (
        max without (instance, pod, node) (pgherd:symptom)
        or (pgherd:problem and on (cluster, namespace, postgresql) last_over_time(pgherd:unreported[45s]))
        or (
          pgherd:problem
          and on (cluster, namespace, postgresql, condition) pgherd_cluster_problem_timestamp_seconds{reason="Unknown"}
        )
      )
      unless on (cluster, namespace, postgresql) (pgherd_cluster_members_wanted == 0 or pgherd_cluster_deleting)
      or max without (instance, pod, node) (pgherd:symptom{alertname="PostgresChangeStuck"})

  # 3. Alerts

  - alert: PostgresTakesNoWrites
    expr: pgherd:problem{alertname="PostgresTakesNoWrites"}
    for: 2m
    labels: {severity: critical}
    annotations:
      summary: >-
        {{ if $labels.pooler }}No pod is ready for the connection pooler {{ $labels.pooler }} in {{ $labels.namespace }}
        {{- else }}{{ $labels.namespace }}/{{ $labels.postgresql }} does not accept writes{{ end }}
      description: "Run: pgherd status -n {{ $labels.namespace }} {{ $labels.postgresql }}"
      runbook_url: https://github.com/pgherd/pgherd/blob/main/docs/runbooks/PostgresTakesNoWrites.md

  - alert: PostgresArchiveStands
    expr: pgherd:problem{alertname="PostgresArchiveStands"}
    for: 5m
    labels: {severity: critical}
    annotations:
      summary: >-
        {{ $labels.namespace }}/{{ $labels.postgresql }} has archived no WAL for {{ $value | humanizeDuration }}; WAL is
        filling its volume
      description: "Run: pgherd status -n {{ $labels.namespace }} {{ $labels.postgresql }}"
      runbook_url: https://github.com/pgherd/pgherd/blob/main/docs/runbooks/PostgresArchiveStands.md

  - alert: PostgresVolumeFillsUp
    # The kubelet's figures also cover Spilo, and need no operator.
    expr: |
      kubelet_volume_stats_available_bytes{persistentvolumeclaim=~"pg(data|wal)-.+"} / kubelet_volume_stats_capacity_bytes < 0.05
      or (
        kubelet_volume_stats_available_bytes{persistentvolumeclaim=~"pg(data|wal)-.+"} / kubelet_volume_stats_capacity_bytes < 0.25
        and predict_linear(kubelet_volume_stats_available_bytes[3h], 6 * 3600) < 0
      )
      or on (cluster, namespace, persistentvolumeclaim) pgherd:problem{alertname="PostgresVolumeFillsUp"}
    for: 15m
    labels: {severity: critical}
    annotations:
      summary: >-
        Only {{ $value | humanizePercentage }} of the volume {{ $labels.persistentvolumeclaim }} in {{ $labels.namespace }}
        is free; writes stop when it is full
      description: "Run: kubectl get pvc -n {{ $labels.namespace }} {{ $labels.persistentvolumeclaim }}"
      runbook_url: https://github.com/pgherd/pgherd/blob/main/docs/runbooks/PostgresVolumeFillsUp.md

  - alert: PostgresTransactionIdsRunOut
    expr: pgherd:problem{alertname="PostgresTransactionIdsRunOut"}
    for: 5m
    labels: {severity: critical}
    annotations:
      summary: >-
        {{ $labels.namespace }}/{{ $labels.postgresql }} has used {{ $value | humanize }} of 2.1G transaction IDs; writes
        stop at the limit
      description: "Find what blocks vacuum: pgherd psql -n {{ $labels.namespace }} {{ $labels.postgresql }}"
      runbook_url: https://github.com/pgherd/pgherd/blob/main/docs/runbooks/PostgresTransactionIdsRunOut.md

  - alert: PgherdDoesNotWork
    # No leader, two leaders, a stalled queue, an invalid configuration, or no successful pass. Pod and node labels
    # are dropped because any replica can be the leader.
    expr: |
      absent(pgherd_leader)
      or (pgherd:silent_installation and on () pgherd_leader)
      or sum by (cluster, namespace, job) (pgherd_leader) != 1
      or max by (cluster, namespace, job) (pgherd_queue_oldest_waiting_seconds and pgherd_leader == 1) > 300
      or max by (cluster, namespace, job) (pgherd_configuration_refused) == 1
      or (
        sum by (cluster, namespace, job) (increase(pgherd_passes_total{outcome=~"failed|unexpected"}[15m])) > 0
        unless sum by (cluster, namespace, job) (increase(pgherd_passes_total{outcome=~"changed|unchanged"}[15m])) > 0
      )
    for: 5m
    labels: {severity: critical}
    annotations:
      summary: The PostgreSQL operator is not working; databases keep running, but changes are not applied
      description: "Check the operator's pods and the leader's log"
      runbook_url: https://github.com/pgherd/pgherd/blob/main/docs/runbooks/PgherdDoesNotWork.md

  - alert: PostgresClaimDeleted
    expr: pgherd:problem{alertname="PostgresClaimDeleted"}
    for: 2m
    labels: {severity: critical}
    annotations:
      summary: >-
        A claim of {{ $labels.namespace }}/{{ $labels.postgresql }} was deleted; its volume is lost when its pod ends
      description: "Run: pgherd status -n {{ $labels.namespace }} {{ $labels.postgresql }}"
      runbook_url: https://github.com/pgherd/pgherd/blob/main/docs/runbooks/PostgresClaimDeleted.md

  - alert: PostgresNotRestorable
    expr: pgherd:problem{alertname="PostgresNotRestorable"}
    for: 30m
    labels: {severity: critical}
    annotations:
      summary: >-
        The backups of {{ $labels.namespace }}/{{ $labels.postgresql }} are incomplete or damaged
      description: "Run: pgherd backups -n {{ $labels.namespace }} {{ $labels.postgresql }}"
      runbook_url: https://github.com/pgherd/pgherd/blob/main/docs/runbooks/PostgresNotRestorable.md

  - alert: PostgresCommitsLeftBehind
    expr: pgherd:problem{alertname="PostgresCommitsLeftBehind"}
    for: 2m
    labels: {severity: critical}
    annotations:
      summary: >-
        {{ $labels.namespace }}/{{ $labels.postgresql }} may lack commits that its archive or a member keeps
      description: "Run: pgherd status -n {{ $labels.namespace }} {{ $labels.postgresql }}"
      runbook_url: https://github.com/pgherd/pgherd/blob/main/docs/runbooks/PostgresCommitsLeftBehind.md

  - alert: PostgresTwoWriters
    expr: pgherd:problem{alertname="PostgresTwoWriters"}
    for: 2m
    labels: {severity: critical}
    annotations:
      summary: >-
        {{ $labels.namespace }}/{{ $labels.postgresql }} and the other cluster of its pair both accept writes
      description: "Run: pgherd status -n {{ $labels.namespace }} {{ $labels.postgresql }}"
      runbook_url: https://github.com/pgherd/pgherd/blob/main/docs/runbooks/PostgresTwoWriters.md

  - alert: PostgresWithoutSpare
    expr: pgherd:problem{alertname="PostgresWithoutSpare"}
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: >-
        If the primary of {{ $labels.namespace }}/{{ $labels.postgresql }} fails now, no replica can take over
        {{- if $labels.condition }}: Patroni is paused{{ end }}
      description: "Run: pgherd status -n {{ $labels.namespace }} {{ $labels.postgresql }}"
      runbook_url: https://github.com/pgherd/pgherd/blob/main/docs/runbooks/PostgresWithoutSpare.md

  - alert: PostgresBackupTooOld
    expr: pgherd:problem{alertname="PostgresBackupTooOld"}
    for: 1h
    labels: {severity: warning}
    annotations:
      summary: >-
        {{ if eq $labels.condition "BackupProved" }}The newest base backup of {{ $labels.namespace }}/{{ $labels.postgresql }} could not be restored
        {{- else if eq $labels.condition "Dumped" }}The last logical backup of {{ $labels.namespace }}/{{ $labels.postgresql }} failed
        {{- else if $labels.condition }}The last base backup of {{ $labels.namespace }}/{{ $labels.postgresql }} or its copy failed
        {{- else }}The newest base backup of {{ $labels.namespace }}/{{ $labels.postgresql }} is {{ $value | humanizeDuration }} old{{ end }}
      description: "Run: pgherd backups -n {{ $labels.namespace }} {{ $labels.postgresql }}"
      runbook_url: https://github.com/pgherd/pgherd/blob/main/docs/runbooks/PostgresBackupTooOld.md

  - alert: PostgresSlow
    expr: pgherd:problem{alertname="PostgresSlow"}
    for: 2m
    labels: {severity: warning}
    annotations:
      summary: "{{ $labels.namespace }}/{{ $labels.postgresql }} is slow; delayed sessions: {{ $value }}"
      description: "Run: pgherd slow -n {{ $labels.namespace }} {{ $labels.postgresql }}"
      runbook_url: https://github.com/pgherd/pgherd/blob/main/docs/runbooks/PostgresSlow.md

  - alert: PostgresReplicaLags
    expr: pgherd:problem{alertname="PostgresReplicaLags"}
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: >-
        {{ if $labels.condition }}Replication in {{ $labels.namespace }}/{{ $labels.postgresql }} does not work as configured
        {{- else }}{{ $labels.member }} in {{ $labels.namespace }} is {{ $value | humanize1024 }}B behind its primary and returns old data{{ end }}
      description: "Run: pgherd status -n {{ $labels.namespace }} {{ $labels.postgresql }}"
      runbook_url: https://github.com/pgherd/pgherd/blob/main/docs/runbooks/PostgresReplicaLags.md

  - alert: PostgresSlotStalls
    expr: pgherd:problem{alertname="PostgresSlotStalls"}
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: >-
        {{ if $labels.kind }}The replication slots of {{ $labels.namespace }}/{{ $labels.postgresql }} could not be read for {{ $value | humanizeDuration }}
        {{- else if $labels.condition }}A replication slot of {{ $labels.namespace }}/{{ $labels.postgresql }} was lost; its consumer has missed changes
        {{- else }}A replication slot of {{ $labels.namespace }}/{{ $labels.postgresql }} keeps {{ $value | humanize1024 }}B of WAL for a consumer that has stalled{{ end }}
      description: "Run: pgherd advise -n {{ $labels.namespace }} {{ $labels.postgresql }}"
      runbook_url: https://github.com/pgherd/pgherd/blob/main/docs/runbooks/PostgresSlotStalls.md

  - alert: PostgresSequenceRunsOut
    expr: pgherd:problem{alertname="PostgresSequenceRunsOut"}
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: >-
        {{ if $labels.kind }}Some sequences of {{ $labels.namespace }}/{{ $labels.postgresql }} could not be read for {{ $value | humanizeDuration }}
        {{- else }}A sequence of {{ $labels.namespace }}/{{ $labels.postgresql }} has used {{ $value | humanizePercentage }} of its values; inserts fail at the end{{ end }}
      description: "Run: pgherd advise -n {{ $labels.namespace }} {{ $labels.postgresql }}"
      runbook_url: https://github.com/pgherd/pgherd/blob/main/docs/runbooks/PostgresSequenceRunsOut.md

  - alert: PostgresChangeStuck
    expr: pgherd:problem{alertname="PostgresChangeStuck"}
    for: 30m
    labels: {severity: warning}
    annotations:
      summary: >-
        {{ $labels.namespace }}/{{ $labels.postgresql }} has not matched its manifest for 30 minutes
      description: "Run: pgherd why -n {{ $labels.namespace }} {{ $labels.postgresql }}"
      runbook_url: https://github.com/pgherd/pgherd/blob/main/docs/runbooks/PostgresChangeStuck.md

  - alert: PostgresConnectionsRunOut
    # Needs the metrics of the database pods. A pod that also has postgres_exporter is counted once.
    expr: |
      max by (namespace, pod) (sum by (namespace, pod, instance) (pg_stat_activity_count))
      > 0.9 * max by (namespace, pod) (pg_settings_max_connections)
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: >-
        {{ $value }} connections to {{ $labels.pod }} in {{ $labels.namespace }}, more than 90% of max_connections
      description: "List the sessions: SELECT usename, state, count(*) FROM pg_stat_activity GROUP BY 1, 2"
      runbook_url: https://github.com/pgherd/pgherd/blob/main/docs/runbooks/PostgresConnectionsRunOut.md

  - alert: PostgresCertificateExpires
    expr: pgherd:problem{alertname="PostgresCertificateExpires"}
    for: 1h
    labels: {severity: warning}
    annotations:
      summary: >-
        The certificate of {{ $labels.namespace }}/{{ $labels.postgresql }}
        {{ if lt $value 0.0 }}has expired{{ else }}expires in {{ $value | humanizeDuration }}{{ end }}; clients that verify
        it cannot connect after expiry
      description: "Check the Secret in spec.tls.secretName and the tool that renews it"
      runbook_url: https://github.com/pgherd/pgherd/blob/main/docs/runbooks/PostgresCertificateExpires.md

  - alert: PostgresStandbyStale
    expr: pgherd:problem{alertname="PostgresStandbyStale"}
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: >-
        The standby {{ $labels.namespace }}/{{ $labels.postgresql }}
        {{ if $labels.condition }}does not replicate{{ else }}has data that is {{ $value | humanizeDuration }} old{{ end }};
        a promotion can lose commits
      description: "Run: pgherd status -n {{ $labels.namespace }} {{ $labels.postgresql }}"
      runbook_url: https://github.com/pgherd/pgherd/blob/main/docs/runbooks/PostgresStandbyStale.md

  - alert: PostgresDiffersFromManifest
    expr: pgherd:problem{alertname="PostgresDiffersFromManifest"}
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: >-
        The running servers of {{ $labels.namespace }}/{{ $labels.postgresql }} differ from its manifest
      description: "Run: pgherd status -n {{ $labels.namespace }} {{ $labels.postgresql }}"
      runbook_url: https://github.com/pgherd/pgherd/blob/main/docs/runbooks/PostgresDiffersFromManifest.md

  - alert: PostgresStateUnknown
    expr: pgherd:problem{alertname="PostgresStateUnknown"}
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: >-
        The state of {{ $labels.namespace }}/{{ $labels.postgresql }} cannot be read, so other alerts may be missing
      description: "Run: pgherd status -n {{ $labels.namespace }} {{ $labels.postgresql }}"
      runbook_url: https://github.com/pgherd/pgherd/blob/main/docs/runbooks/PostgresStateUnknown.md
