{{/*
The operator's permissions in the clusters' namespaces. The code uses each of them. Applying a kind needs create, get
and patch. Caching it needs list and watch.
*/}}
{{- define "pgherd.rules.clusters" -}}
{{- $config := include "pgherd.configuration" . | fromYaml -}}
# The operator deletes only expired temporary clones.
- apiGroups: [acid.zalan.do]
  resources: [postgresqls]
  verbs: [get, list, watch, patch, delete]
- apiGroups: [acid.zalan.do]
  resources: [postgresqls/status]
  verbs: [patch]
- apiGroups: [acid.zalan.do]
  resources: [postgresteams]
  verbs: [list, watch]
{{- if ($config.kubernetes).enable_owner_references }}
# The admission plugin OwnerReferencesPermissionEnforcement requires this for owner references that block deletion.
- apiGroups: [acid.zalan.do]
  resources: [postgresqls/finalizers]
  verbs: [update]
{{- end }}
# Users request switchovers, restarts and other operations. The operator records the results.
# With patch, it sets the finalizer that lets an upgrade or a restore complete after its deletion.
- apiGroups: [pgherd.io]
  resources: [postgresoperations]
  verbs: [create, list, watch, patch, delete]
- apiGroups: [pgherd.io]
  resources: [postgresoperations/status]
  verbs: [patch]
# Applications request databases from the clusters that have spec.tenants.
- apiGroups: [pgherd.io]
  resources: [postgresdatabases]
  verbs: [get, list, watch]
- apiGroups: [pgherd.io]
  resources: [postgresdatabases/status]
  verbs: [patch]
# The operator creates only the pods that check a new image, extensions or options.
- apiGroups: [""]
  resources: [pods]
  verbs: [create, get, list, watch, patch, delete]
# To change CPU and memory without a restart.
- apiGroups: [""]
  resources: [pods/resize]
  verbs: [patch]
# To mark the pods of a silent node as not ready, and to end a finished Job's pod that a sidecar keeps running.
- apiGroups: [""]
  resources: [pods/status]
  verbs: [patch]
{{- if .Values.rbac.exec }}
# For major upgrades, manual backups, and resetting the superuser's password after its Secret was lost or changed.
# A WebSocket needs get. Kubernetes 1.35 and later also require create.
- apiGroups: [""]
  resources: [pods/exec]
  verbs: [get, create]
{{- end }}
- apiGroups: [""]
  resources: [services, secrets]
  verbs: [create, get, list, watch, patch, delete]
# Patroni's own objects: read, and removed after the last pod. ConfigMaps are also read where the configuration names
# one, and written for the history of each cluster.
- apiGroups: [""]
  resources: [configmaps]
  verbs: [create, get, list, watch, patch, delete]
# For kubernetes_use_configmaps: "false". Always granted, because the configuration can be edited after the
# installation.
- apiGroups: [""]
  resources: [endpoints]
  verbs: [create, get, list, watch, patch, delete]
# After a move to Endpoints, Kubernetes keeps the slices of the Service's former selector, which lead to the old pod.
- apiGroups: [discovery.k8s.io]
  resources: [endpointslices]
  verbs: [list, delete]
- apiGroups: [""]
  resources: [persistentvolumeclaims]
  verbs: [list, watch, patch, delete]
- apiGroups: [apps]
  resources: [statefulsets, deployments]
  verbs: [create, get, list, watch, patch, delete]
- apiGroups: [batch]
  resources: [cronjobs]
  verbs: [create, get, list, watch, patch, delete]
- apiGroups: [policy]
  resources: [poddisruptionbudgets]
  verbs: [create, get, list, watch, patch, delete]
# Patroni's port of Spilo gets a policy, unless that could widen another one.
- apiGroups: [networking.k8s.io]
  resources: [networkpolicies]
  verbs: [create, get, list, watch, patch, delete]
- apiGroups: [cilium.io]
  resources: [ciliumnetworkpolicies]
  verbs: [list]
- apiGroups: [crd.projectcalico.org]
  resources: [networkpolicies]
  verbs: [list]
# Only events say why Kubernetes refuses a pod or a volume.
- apiGroups: [""]
  resources: [events]
  verbs: [create, get, list, patch]
# The clusters of a namespace that is being deleted raise no alerts. A Role grants this for its own namespace.
- apiGroups: [""]
  resources: [namespaces]
  verbs: [get]
- apiGroups: [""]
  resources: [serviceaccounts]
  verbs: [get]
# For the annotation of irsa_role_arn.
- apiGroups: [""]
  resources: [serviceaccounts]
  resourceNames: [{{ include "pgherd.podAccount" . | quote }}]
  verbs: [patch]
- apiGroups: [rbac.authorization.k8s.io]
  resources: [rolebindings]
  verbs: [get]
{{- if .Values.enableStreams }}
- apiGroups: [zalando.org]
  resources: [fabriceventstreams]
  verbs: [create, get, list, watch, patch, delete]
{{- end }}
{{- end -}}

{{/* Additional cluster-wide permissions, such as creating the pods' account and binding in a new namespace. */}}
{{- define "pgherd.rules.everywhere" -}}
{{- $volumes := ((include "pgherd.configuration" . | fromYaml).kubernetes).storage_resize_mode }}
{{- if has $volumes (list "ebs" "mixed") }}
# To find a claim's AWS volume. The mode ebs also records the new size.
- apiGroups: [""]
  resources: [persistentvolumes]
  verbs: [get{{ if eq $volumes "ebs" }}, patch{{ end }}]
{{- end }}
# A policy for Patroni's port of Spilo could widen these.
- apiGroups: [cilium.io]
  resources: [ciliumclusterwidenetworkpolicies]
  verbs: [list]
- apiGroups: [crd.projectcalico.org]
  resources: [globalnetworkpolicies]
  verbs: [list]
# No pod starts without its priority class: a rolling update waits for one that does not exist.
- apiGroups: [scheduling.k8s.io]
  resources: [priorityclasses]
  verbs: [get]
# The status says if the admission policies that protect a cluster's namespace are missing.
- apiGroups: [admissionregistration.k8s.io]
  resources: [validatingadmissionpolicybindings]
  verbs: [list]
# To take the pods of a silent node out of their Services. The heartbeats of nodes are Leases.
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [list, watch]
# To move primaries off nodes that are being drained.
- apiGroups: [""]
  resources: [nodes]
  verbs: [list, watch]
- apiGroups: [""]
  resources: [serviceaccounts]
  verbs: [create]
- apiGroups: [rbac.authorization.k8s.io]
  resources: [rolebindings]
  verbs: [create]
# For pgherd login: the API server identifies and authorizes the user.
- apiGroups: [certificates.k8s.io]
  resources: [certificatesigningrequests]
  verbs: [list, watch]
- apiGroups: [certificates.k8s.io]
  resources: [certificatesigningrequests/approval]
  verbs: [patch]
- apiGroups: [certificates.k8s.io]
  resources: [signers]
  resourceNames: [pgherd.io/login]
  verbs: [approve]
- apiGroups: [authorization.k8s.io]
  resources: [subjectaccessreviews]
  verbs: [create]
# To bind this one role without holding its permissions.
- apiGroups: [rbac.authorization.k8s.io]
  resources: [clusterroles]
  resourceNames: [{{ include "pgherd.podAccount" . }}]
  verbs: [bind]
- apiGroups: [apiextensions.k8s.io]
  resources: [customresourcedefinitions]
  resourceNames: [postgresqls.acid.zalan.do, operatorconfigurations.acid.zalan.do, postgresteams.acid.zalan.do, postgresoperations.pgherd.io, postgresdatabases.pgherd.io, fabriceventstreams.zalando.org]
  verbs: [get]
{{- if (include "pgherd.configuration" . | fromYaml).enable_crd_registration }}
# Kubernetes cannot restrict create by resourceNames.
- apiGroups: [apiextensions.k8s.io]
  resources: [customresourcedefinitions]
  verbs: [create]
- apiGroups: [apiextensions.k8s.io]
  resources: [customresourcedefinitions]
  resourceNames: [postgresqls.acid.zalan.do, operatorconfigurations.acid.zalan.do, postgresteams.acid.zalan.do, postgresoperations.pgherd.io, postgresdatabases.pgherd.io]
  verbs: [patch]
{{- end }}
{{- end -}}

{{/* Permissions in the operator's own namespace: its Lease, its configuration, and objects named there. */}}
{{- define "pgherd.rules.own" -}}
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [create]
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  resourceNames: [{{ include "pgherd.leaseName" . | quote }}]
  verbs: [get, patch]
{{- if eq .Values.configTarget "ConfigMap" }}
- apiGroups: [""]
  resources: [configmaps]
  resourceNames: [{{ include "pgherd.configurationName" . }}]
  verbs: [get, list, watch]
{{- else }}
- apiGroups: [acid.zalan.do]
  resources: [operatorconfigurations]
  resourceNames: [{{ include "pgherd.configurationName" . }}]
  verbs: [get, list, watch]
- apiGroups: [acid.zalan.do]
  resources: [operatorconfigurations/status]
  resourceNames: [{{ include "pgherd.configurationName" . }}]
  verbs: [patch]
{{- end }}
{{- if .Values.webhook.enabled }}
# The certificate of the webhook.
{{- with .Values.webhook.certificateSecret }}
- apiGroups: [""]
  resources: [secrets]
  resourceNames: [{{ . }}]
  verbs: [get]
{{- else }}
- apiGroups: [""]
  resources: [secrets]
  verbs: [create]
- apiGroups: [""]
  resources: [secrets]
  resourceNames: [{{ include "pgherd.fullname" . }}-webhook]
  verbs: [get, patch]
{{- end }}
{{- end }}
- apiGroups: [""]
  resources: [events]
  verbs: [create, get, patch]
{{- $kubernetes := (include "pgherd.configuration" . | fromYaml).kubernetes }}
{{- $roles := list }}
{{- with $kubernetes.infrastructure_roles_secret_name }}{{ $roles = append $roles (splitList "/" . | last) }}{{ end }}
{{- range $kubernetes.infrastructure_roles_secrets }}{{ with .secretname }}{{ $roles = append $roles (splitList "/" . | last) }}{{ end }}{{ end }}
{{- with uniq $roles }}
# Secrets of infrastructure roles.
- apiGroups: [""]
  resources: [secrets, configmaps]
  resourceNames: {{ toJson . }}
  verbs: [get]
{{- end }}
{{- if ((include "pgherd.configuration" . | fromYaml).teams_api).enable_teams_api }}
{{- with $kubernetes.oauth_token_secret_name }}
# The token for the Teams API.
- apiGroups: [""]
  resources: [secrets]
  resourceNames: [{{ splitList "/" . | last }}]
  verbs: [get]
{{- end }}
{{- end }}
{{- with $kubernetes.pod_environment_configmap }}
- apiGroups: [""]
  resources: [configmaps]
  resourceNames: [{{ splitList "/" . | last }}]
  verbs: [get]
{{- end }}
{{- end -}}

{{/*
Patroni's permissions in the database pods. They always cover both ConfigMaps and Endpoints: running pods keep their
mode until they are replaced, and a primary that loses its permissions demotes itself.
*/}}
{{- define "pgherd.rules.pods" -}}
- apiGroups: [""]
  resources: [configmaps, endpoints]
  verbs: [create, delete, deletecollection, get, list, patch, update, watch]
- apiGroups: [""]
  resources: [pods]
  verbs: [get, list, patch, update, watch]
- apiGroups: [""]
  resources: [services]
  verbs: [create]
# A member whose claim has a new UID runs on a copy of its volume, which may lack commits.
- apiGroups: [""]
  resources: [persistentvolumeclaims]
  verbs: [get]
{{- end -}}
