{{- if .Values.networkPolicy.enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "pgherd.fullname" . }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "pgherd.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "pgherd.selector" . | nindent 6 }}
  policyTypes: [Ingress, Egress]
  ingress:
  - from:
    - podSelector: {}
    {{- with .Values.networkPolicy.from }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
    ports:
    - {port: {{ include "pgherd.apiPort" . }}, protocol: TCP}
  {{- if .Values.webhook.enabled }}
  # The API server, which no selector can name.
  - ports:
    - {port: 9443, protocol: TCP}
  {{- end }}
  egress:
  - ports:
    - {port: 53, protocol: UDP}
    - {port: 53, protocol: TCP}
    # OpenShift checks the port of its DNS pods, not of their Service.
    - {port: 5353, protocol: UDP}
    - {port: 5353, protocol: TCP}
    {{- range .Values.networkPolicy.apiServerPorts }}
    - {port: {{ . }}, protocol: TCP}
    {{- end }}
  # Other replicas forward HTTP API requests to the leader.
  - to:
    - podSelector:
        matchLabels: {{- include "pgherd.selector" . | nindent 10 }}
    ports:
    - {port: {{ include "pgherd.apiPort" . }}, protocol: TCP}
  # PostgreSQL, Patroni's REST API, and the pause endpoints of PgBouncer sidecars.
  - to:
    - namespaceSelector: {}
      podSelector:
        matchLabels: {{- toYaml (default (dict "application" "spilo") (.Values.configuration.kubernetes).cluster_labels) | nindent 10 }}
    ports:
    - {port: 5432, protocol: TCP}
    - {port: 8008, protocol: TCP}
    - {port: 8009, protocol: TCP}
    - {port: 8010, protocol: TCP}
  # The operator pauses poolers during a switchover, and probes them if their node is silent.
  - to:
    - namespaceSelector: {}
      podSelector:
        matchLabels: {application: db-connection-pooler}
    ports:
    - {port: 5432, protocol: TCP}
    - {port: 8008, protocol: TCP}
  {{- with .Values.networkPolicy.extraEgress }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- end }}
