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
    # Naming the port would restart every pod. So this takes the target of port 5432, and scrapes 8080 instead.
    relabelings:
    - {action: keep, sourceLabels: [__meta_kubernetes_pod_container_port_number], regex: "5432"}
    - {action: replace, sourceLabels: [__address__], regex: "(.+):5432", replacement: "${1}:8080", targetLabel: __address__}
{{- end }}
{{- end }}
