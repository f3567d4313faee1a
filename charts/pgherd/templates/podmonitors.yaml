{{- if .Values.podMonitors.enabled }}
{{- $members := default (dict "application" "spilo") (.Values.configuration.kubernetes).cluster_labels }}
{{- $poolers := merge (dict "application" "db-connection-pooler") $members }}
{{- range $kind, $labels := dict "postgres" $members "pgbouncer" $poolers }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ include "pgherd.fullname" $ }}-{{ $kind }}
  namespace: {{ $.Release.Namespace }}
  labels:
    {{- include "pgherd.labels" $ | nindent 4 }}
    {{- with $.Values.podMonitors.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  namespaceSelector: {any: true}
  selector:
    matchLabels: {{- toYaml $labels | nindent 6 }}
  podMetricsEndpoints:
  - path: /metrics
    interval: {{ $.Values.podMonitors.interval }}
    # Naming the metrics port would restart every pod. So this takes the target of the clients' port, and changes it.
    relabelings:
    - action: keep
      sourceLabels: [__meta_kubernetes_pod_container_name, __meta_kubernetes_pod_container_port_number]
      regex: "(postgres|connection-pooler);5432|connection-pooler;6432|connection-pooler-repl;6433"
    {{- range $clients, $metrics := dict "5432" "8080" "6432" "8011" "6433" "8012" }}
    - {action: replace, sourceLabels: [__address__], regex: "(.+):{{ $clients }}", replacement: "${1}:{{ $metrics }}", targetLabel: __address__}
    {{- end }}
{{- end }}
{{- end }}
