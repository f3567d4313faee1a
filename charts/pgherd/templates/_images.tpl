{{/*
The image options that the values leave unset, as YAML {images: [{section, option, image, kept}]}. An option is kept if
the stored configuration still has the default from before images were published: a new name would replace every pod.
*/}}
{{- define "pgherd.defaultImages" -}}
{{- $stored := include "pgherd.storedConfiguration" . | fromYaml -}}
{{- $options := list
  (list "" "docker_image" "postgres" "docker.io/pgherd/postgres:0.1.0")
  (list "connection_pooler" "connection_pooler_image" "pooler" "ghcr.io/zalando/postgres-operator/pgbouncer:v2.0.1")
  (list "logical_backup" "logical_backup_docker_image" "postgres" "ghcr.io/zalando/postgres-operator/logical-backup:v2.0.1")
-}}
images:
{{- range $options }}
{{- $section := index . 0 }}{{ $option := index . 1 }}{{ $former := index . 3 }}
{{- $given := ternary $.Values.configuration (default dict (get $.Values.configuration $section)) (empty $section) }}
{{- if not (get $given $option) }}
{{- /* A ConfigMap has no sections. An omitted option has the operator's built-in default, which is the former one. */}}
{{- $current := default $former (get (default $stored (get $stored $section)) $option) }}
{{- $kept := and (not (empty $stored)) (eq $current $former) }}
{{- $published := printf "%s/pgherd/%s:%s" $.Values.image.registry (index . 2) $.Chart.AppVersion }}
- {{ dict "section" $section "option" $option "image" (ternary $former $published $kept) "kept" $kept | toJson }}
{{- end }}
{{- end }}
{{- end -}}

{{/* The release's configuration before this upgrade, in either form. Empty for an installation and `helm template`. */}}
{{- define "pgherd.storedConfiguration" -}}
{{- if and .Release.IsUpgrade (ne (toString .Values.keepUnpublishedImages) "false") (not .Values.existingConfiguration) -}}
{{- $name := include "pgherd.fullname" . -}}
{{- $stored := (lookup "v1" "ConfigMap" .Release.Namespace $name).data -}}
{{- if and (not $stored) (.Capabilities.APIVersions.Has "acid.zalan.do/v1/OperatorConfiguration") -}}
{{- $stored = (lookup "acid.zalan.do/v1" "OperatorConfiguration" .Release.Namespace $name).configuration -}}
{{- end -}}
{{- default dict $stored | toYaml -}}
{{- end -}}
{{- end -}}

{{- define "pgherd.keptImages" -}}
{{- $kept := list -}}
{{- range (include "pgherd.defaultImages" . | fromYaml).images }}{{ if .kept }}{{ $kept = append $kept . }}{{ end }}{{ end -}}
{{- if $kept -}}
These images were kept, so that no pod restarts:
{{ range $kept }}
  {{ .option }}: {{ .image }}
{{- end }}

To switch to the published images with a rolling update, upgrade once with --set keepUnpublishedImages=false

{{ end -}}
{{- end -}}
