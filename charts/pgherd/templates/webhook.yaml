{{- if .Values.webhook.enabled }}
{{- $watched := include "pgherd.watched" . | fromJson }}
{{- $name := include "pgherd.fullname" . }}
{{- $clientConfig := dict "service" (dict "namespace" .Release.Namespace "name" $name "path" "/validate" "port" 443) }}
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata:
  name: {{ $name }}
  labels: {{- include "pgherd.labels" . | nindent 4 }}
webhooks:
# The operator writes its CA bundle into each clientConfig.
- name: clusters.pgherd.io
  clientConfig: {{- toYaml $clientConfig | nindent 4 }}
  rules:
  - {apiGroups: [acid.zalan.do], apiVersions: [v1], resources: [postgresqls], operations: [CREATE, UPDATE, DELETE]}
  {{- if not $watched.all }}
  namespaceSelector:
    matchExpressions:
    - {key: kubernetes.io/metadata.name, operator: In, values: {{ toJson $watched.names }}}
  {{- end }}
  failurePolicy: {{ .Values.webhook.failurePolicy }}
  sideEffects: None
  admissionReviewVersions: [v1]
  timeoutSeconds: 5
- name: settings.pgherd.io
  clientConfig: {{- toYaml $clientConfig | nindent 4 }}
  rules:
  - {apiGroups: [acid.zalan.do], apiVersions: [v1], resources: [operatorconfigurations, postgresteams], operations: [CREATE, UPDATE]}
  namespaceSelector:
    matchLabels: {kubernetes.io/metadata.name: {{ .Release.Namespace }}}
  # The configuration must stay editable while the operator is down.
  failurePolicy: Ignore
  sideEffects: None
  admissionReviewVersions: [v1]
  timeoutSeconds: 5
{{- if .Values.rbac.create }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}-webhook
  labels: {{- include "pgherd.labels" . | nindent 4 }}
rules:
- apiGroups: [admissionregistration.k8s.io]
  resources: [validatingwebhookconfigurations]
  resourceNames: [{{ $name }}]
  verbs: [get, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $name }}-webhook
  labels: {{- include "pgherd.labels" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ $name }}-webhook}
subjects:
- {kind: ServiceAccount, name: {{ include "pgherd.serviceAccountName" . }}, namespace: {{ .Release.Namespace }}}
{{- end }}
{{- end }}
