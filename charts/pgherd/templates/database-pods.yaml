{{- /* Objects that database pods depend on. Uninstalling keeps them, so that the databases keep running. */ -}}
{{- $account := include "pgherd.podAccount" . }}
{{- $watched := include "pgherd.watched" . | fromJson }}
{{- if .Values.rbac.create }}
{{- if include "pgherd.clusterWide" . }}
# The operator binds it in each namespace of a cluster. Without it clusters stay in Creating.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $account }}
  labels: {{- include "pgherd.labels" . | nindent 4 }}
  annotations: {{- include "pgherd.kept" . | nindent 4 }}
rules:
{{ include "pgherd.rules.pods" . }}
{{- else }}
{{- range $watched.names }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $account }}
  namespace: {{ . }}
  labels: {{- include "pgherd.labels" $ | nindent 4 }}
  annotations: {{- include "pgherd.kept" $ | nindent 4 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $account }}
  namespace: {{ . }}
  labels: {{- include "pgherd.labels" $ | nindent 4 }}
  annotations: {{- include "pgherd.kept" $ | nindent 4 }}
rules:
{{ include "pgherd.rules.pods" $ }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $account }}
  namespace: {{ . }}
  labels: {{- include "pgherd.labels" $ | nindent 4 }}
  annotations: {{- include "pgherd.kept" $ | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $account }}}
subjects:
- {kind: ServiceAccount, name: {{ $account }}, namespace: {{ . }}}
{{- end }}
{{- end }}
{{- end }}
{{- if .Values.podPriorityClass.create }}
---
apiVersion: scheduling.k8s.io/v1
kind: PriorityClass
metadata:
  name: {{ include "pgherd.priorityClassName" . }}
  labels: {{- include "pgherd.labels" . | nindent 4 }}
  annotations: {{- include "pgherd.kept" . | nindent 4 }}
value: {{ int64 .Values.podPriorityClass.value }}
preemptionPolicy: PreemptLowerPriority
globalDefault: false
description: Database pods of pgherd.
{{- end }}
