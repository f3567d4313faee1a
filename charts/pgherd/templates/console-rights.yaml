{{- if .Values.console.enabled }}
{{- $watched := include "pgherd.watched" . | fromJson }}
{{- $name := include "pgherd.consoleName" . }}
{{- $impersonate := .Values.console.impersonate }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "pgherd.consoleLabels" . | nindent 4 }}
{{- if .Values.rbac.create }}
---
# Forecasts need the operator's configuration.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}-configuration
  namespace: {{ .Release.Namespace }}
  labels: {{- include "pgherd.consoleLabels" . | nindent 4 }}
rules:
{{- if eq .Values.configTarget "ConfigMap" }}
- {apiGroups: [""], resources: [configmaps], resourceNames: [{{ include "pgherd.configurationName" . }}], verbs: [get]}
{{- else }}
- {apiGroups: [acid.zalan.do], resources: [operatorconfigurations], resourceNames: [{{ include "pgherd.configurationName" . }}], verbs: [get]}
{{- end }}
- {apiGroups: [coordination.k8s.io], resources: [leases], resourceNames: [{{ include "pgherd.leaseName" . }}], verbs: [get]}
- {apiGroups: [""], resources: [pods], verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}-configuration
  namespace: {{ .Release.Namespace }}
  labels: {{- include "pgherd.consoleLabels" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}-configuration}
subjects:
- {kind: ServiceAccount, name: {{ $name }}, namespace: {{ .Release.Namespace }}}
{{- range $watched.all | ternary (list "") $watched.names }}
---
# The console lists clusters itself. All other requests use the signed-in user's permissions.
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ empty . | ternary "ClusterRole" "Role" }}
metadata:
  name: {{ $name }}
  {{- with . }}
  namespace: {{ . }}
  {{- end }}
  labels: {{- include "pgherd.consoleLabels" $ | nindent 4 }}
rules:
- {apiGroups: [acid.zalan.do], resources: [postgresqls], verbs: [list, watch]}
- {apiGroups: [""], resources: [pods], verbs: [list, watch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ empty . | ternary "ClusterRoleBinding" "RoleBinding" }}
metadata:
  name: {{ $name }}
  {{- with . }}
  namespace: {{ . }}
  {{- end }}
  labels: {{- include "pgherd.consoleLabels" $ | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: {{ empty . | ternary "ClusterRole" "Role" }}, name: {{ $name }}}
subjects:
- {kind: ServiceAccount, name: {{ $name }}, namespace: {{ $.Release.Namespace }}}
{{- end }}
{{- if or $impersonate.users $impersonate.groups }}
{{- range concat $impersonate.users $impersonate.groups }}
{{- if hasPrefix "system:" . }}{{ fail (printf "console.impersonate: %s: users and groups of Kubernetes itself are not impersonated" .) }}{{ end }}
{{- end }}
---
# Without resourceNames, this permission would equal cluster administration.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}-impersonation
  labels: {{- include "pgherd.consoleLabels" . | nindent 4 }}
rules:
- apiGroups: [""]
  resources: [users]
  resourceNames: {{ toJson (prepend $impersonate.users "pgherd-person") }}
  verbs: [impersonate]
{{- with $impersonate.groups }}
- apiGroups: [""]
  resources: [groups]
  resourceNames: {{ toJson . }}
  verbs: [impersonate]
{{- end }}
# The user's login, for the audit log. It grants nothing.
- apiGroups: [authentication.k8s.io]
  resources: [userextras/login]
  verbs: [impersonate]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $name }}-impersonation
  labels: {{- include "pgherd.consoleLabels" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ $name }}-impersonation}
subjects:
- {kind: ServiceAccount, name: {{ $name }}, namespace: {{ .Release.Namespace }}}
{{- end }}
{{- end }}
{{- end }}
