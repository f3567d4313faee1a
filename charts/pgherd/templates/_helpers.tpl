{{- define "pgherd.name" -}}
{{- default .Chart.Name .Values.nameOverride | trunc 63 | trimSuffix "-" -}}
{{- end -}}

{{- define "pgherd.fullname" -}}
{{- $name := include "pgherd.name" . -}}
{{- if .Values.fullnameOverride -}}
{{- .Values.fullnameOverride | trunc 63 | trimSuffix "-" -}}
{{- else if contains $name .Release.Name -}}
{{- .Release.Name | trunc 63 | trimSuffix "-" -}}
{{- else -}}
{{- printf "%s-%s" .Release.Name $name | trunc 63 | trimSuffix "-" -}}
{{- end -}}
{{- end -}}

{{- define "pgherd.selector" -}}
app.kubernetes.io/name: {{ include "pgherd.name" . }}
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end -}}

{{- define "pgherd.labels" -}}
{{ include "pgherd.selector" . }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" }}
{{- end -}}

{{- define "pgherd.image" -}}
{{- printf "%s/%s:%s" .Values.image.registry .Values.image.repository (default .Chart.AppVersion .Values.image.tag) -}}
{{- end -}}

{{/* The console has its own labels, so that the operator's Service and Deployment do not select its pods. */}}
{{- define "pgherd.consoleName" -}}
{{- printf "%s-console" (include "pgherd.fullname" . | trunc 55 | trimSuffix "-") -}}
{{- end -}}

{{- define "pgherd.consoleSelector" -}}
app.kubernetes.io/name: {{ include "pgherd.name" . | trunc 55 | trimSuffix "-" }}-console
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end -}}

{{- define "pgherd.consoleLabels" -}}
{{ include "pgherd.consoleSelector" . }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" }}
{{- end -}}

{{/* Labels for objects that database pods need. These objects outlive the release, so the labels must be stable. */}}
{{- define "pgherd.kept" -}}
helm.sh/resource-policy: keep
{{- end -}}

{{- define "pgherd.serviceAccountName" -}}
{{- default (include "pgherd.fullname" .) .Values.serviceAccount.name -}}
{{- end -}}

{{- define "pgherd.podAccount" -}}
{{- tpl (default "postgres-pod" (.Values.configuration.kubernetes).pod_service_account_name) . -}}
{{- end -}}

{{- define "pgherd.priorityClassName" -}}
{{- default (printf "%s-pod" (include "pgherd.fullname" .)) .Values.podPriorityClass.name -}}
{{- end -}}

{{- define "pgherd.configurationName" -}}
{{- default (include "pgherd.fullname" .) .Values.existingConfiguration -}}
{{- end -}}

{{/* The value of acid.zalan.do/controller that this release manages. Empty selects clusters without it. */}}
{{- define "pgherd.controllerID" -}}
{{- if .Values.controllerID.create }}{{ default (include "pgherd.fullname" .) .Values.controllerID.name }}{{ end -}}
{{- end -}}

{{/* As lease_name in src/pgherd/kube/election.py: one leader for each controller id. */}}
{{- define "pgherd.leaseName" -}}
{{- $tail := mustRegexReplaceAll "[^a-z0-9.]+" (include "pgherd.controllerID" . | lower) "-" | trimAll "-." -}}
{{- if $tail }}{{ printf "pgherd-%s" $tail }}{{ else }}pgherd{{ end -}}
{{- end -}}

{{- define "pgherd.apiPort" -}}
{{- default 8080 (.Values.configuration.logging_rest_api).api_port | int -}}
{{- end -}}

{{/* The watched namespaces as a JSON object {"all": …, "names": […]}. */}}
{{- define "pgherd.watched" -}}
{{- $text := tpl (default "" (.Values.configuration.kubernetes).watched_namespace) . -}}
{{- $names := list -}}
{{- range splitList "," $text -}}
{{- if trim . }}{{ $names = append $names (trim .) }}{{ end -}}
{{- end -}}
{{- if not $names }}{{ $names = list .Release.Namespace }}{{ end -}}
{{- dict "all" (eq $text "*") "names" (uniq $names) | toJson -}}
{{- end -}}

{{/* Non-empty if the operator and the database pods use ClusterRoles instead of Roles. */}}
{{- define "pgherd.clusterWide" -}}
{{- if or .Values.rbac.clusterWide (include "pgherd.watched" . | fromJson).all }}true{{ end -}}
{{- end -}}

{{/* The effective configuration: the chart's defaults, overridden by the values, without nulls. */}}
{{- define "pgherd.configuration" -}}
{{- $config := deepCopy .Values.configuration -}}
{{- $postgres := printf "%s/pgherd/postgres:%s" .Values.image.registry .Chart.AppVersion -}}
{{- $pooler := printf "%s/pgherd/pooler:%s" .Values.image.registry .Chart.AppVersion -}}
{{- $config = merge $config (dict
  "docker_image" $postgres
  "connection_pooler" (dict "connection_pooler_image" $pooler)
  "logical_backup" (dict "logical_backup_docker_image" $postgres)
) -}}
{{- if not (include "pgherd.clusterWide" .) -}}
{{- $_ := set $config "enable_crd_registration" false -}}
{{- end -}}
{{- $kubernetes := default dict $config.kubernetes -}}
{{- if and .Values.podPriorityClass.create (not (hasKey $kubernetes "pod_priority_class_name")) -}}
{{- $_ := set $kubernetes "pod_priority_class_name" (include "pgherd.priorityClassName" .) -}}
{{- end -}}
{{- $_ := set $config "kubernetes" $kubernetes -}}
{{- range $key, $value := $config -}}
{{- if kindIs "invalid" $value -}}
{{- $_ := unset $config $key -}}
{{- else if kindIs "map" $value -}}
{{- range $inner, $deep := $value -}}
{{- if kindIs "invalid" $deep }}{{ $_ := unset $value $inner }}{{ end -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- tpl (toYaml $config) . -}}
{{- end -}}

{{/* Format a scalar for a ConfigMap. Helm reads numbers as floats, which must not print as 1e+06. */}}
{{- define "pgherd.text" -}}
{{- if kindIs "float64" . }}{{ if eq . (floor .) }}{{ int64 . }}{{ else }}{{ . }}{{ end }}{{ else }}{{ . }}{{ end -}}
{{- end -}}

{{/* Format one option for a ConfigMap: lists as a,b and maps as key:value,key:value. A value that is already quoted,
as the Zalando chart requires, is not quoted again. */}}
{{- define "pgherd.flat" -}}
{{- if kindIs "slice" .value -}}
{{- range .value -}}
{{- if not (kindIs "string" .) }}{{ fail (printf "configuration.%s: a ConfigMap cannot hold lists of objects. To fix: configTarget: OperatorConfigurationCRD" $.key) }}{{ end -}}
{{- end -}}
{{- join "," .value -}}
{{- else if kindIs "map" .value -}}
{{- $pairs := list -}}
{{- range $key, $value := .value -}}
{{- if or (kindIs "map" $value) (kindIs "slice" $value) }}{{ fail (printf "configuration.%s: a ConfigMap cannot hold nested objects. To fix: configTarget: OperatorConfigurationCRD" $.key) }}{{ end -}}
{{- $text := include "pgherd.text" $value -}}
{{- $pairs = append $pairs (printf "%s:%s" $key (and (regexMatch "[,:]" $text) (not (regexMatch "^(\"[^\"]*\"|'[^']*')$" $text)) | ternary (quote $text) $text)) -}}
{{- end -}}
{{- join "," $pairs -}}
{{- else -}}
{{- include "pgherd.text" .value -}}
{{- end -}}
{{- end -}}

{{/* Takes (context, text) and replaces the runbook URL in alerts and dashboards with the configured one. */}}
{{- define "pgherd.withRunbooks" -}}
{{- $values := (index . 0).Values -}}
{{- $console := ternary (printf "%s/docs/runbooks" (trimSuffix "/" $values.console.address)) "https://github.com/pgherd/pgherd/blob/main/docs/runbooks" $values.console.enabled -}}
{{- $pages := trimSuffix "/" (default $console $values.prometheusRule.runbooks) -}}
{{- index . 1 | replace "https://github.com/pgherd/pgherd/blob/main/docs/runbooks" $pages -}}
{{- end -}}

{{/*
Warn about other running operators that may manage the same clusters. The lookup runs only for cluster-wide releases:
their installer may list Deployments, and a forbidden lookup would fail the installation.
*/}}
{{- define "pgherd.otherOperators" -}}
{{- if and .Values.rbac.create (include "pgherd.clusterWide" .) -}}
{{- $own := printf "%s/%s" .Release.Namespace (include "pgherd.fullname" .) -}}
{{- $id := include "pgherd.controllerID" . -}}
{{- range (lookup "apps/v1" "Deployment" "" "").items -}}
{{- $labels := default dict .metadata.labels -}}
{{- $name := default .metadata.name (index $labels "app.kubernetes.io/name") -}}
{{- $place := printf "%s/%s" .metadata.namespace .metadata.name -}}
{{- if and (has $name (list "pgherd" "postgres-operator")) (ne $place $own) .spec.replicas -}}
{{- $other := "" -}}
{{- range .spec.template.spec.containers }}{{ range .env }}{{ if eq .name "CONTROLLER_ID" }}{{ $other = default "" .value }}{{ end }}{{ end }}{{ end -}}
{{- if eq $other $id }}
WARNING: Deployment {{ $place }} is an operator with the same controller ID. Check its option watched_namespace.
If the two watch different namespaces, leave it running. Otherwise they undo each other's changes, so stop it:

  kubectl -n {{ .metadata.namespace }} scale deployment {{ .metadata.name }} --replicas=0

or give this release clusters of its own: --set controllerID.create=true

{{ end -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}
