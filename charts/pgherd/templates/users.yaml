{{- if .Values.rbac.createAggregateClusterRoles }}
{{- $name := include "pgherd.fullname" . }}
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}:users:admin
  labels:
    rbac.authorization.k8s.io/aggregate-to-admin: "true"
    {{- include "pgherd.labels" . | nindent 4 }}
rules:
- apiGroups: [acid.zalan.do]
  resources: [postgresqls, postgresqls/status, postgresqls/scale]
  verbs: [create, delete, deletecollection, get, list, patch, update, watch]
- apiGroups: [pgherd.io]
  resources: [postgresoperations, postgresdatabases]
  verbs: [create, delete, deletecollection, get, list, patch, update, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}:users:edit
  labels:
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
    {{- include "pgherd.labels" . | nindent 4 }}
rules:
- apiGroups: [acid.zalan.do]
  resources: [postgresqls, postgresqls/scale]
  verbs: [create, update, patch, delete]
- apiGroups: [pgherd.io]
  resources: [postgresoperations, postgresdatabases]
  verbs: [create, update, patch, delete]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}:users:view
  labels:
    rbac.authorization.k8s.io/aggregate-to-view: "true"
    {{- include "pgherd.labels" . | nindent 4 }}
rules:
- apiGroups: [acid.zalan.do]
  resources: [postgresqls, postgresqls/status, postgresqls/scale]
  verbs: [get, list, watch]
- apiGroups: [pgherd.io]
  resources: [postgresoperations, postgresdatabases]
  verbs: [get, list, watch]
{{- end }}
