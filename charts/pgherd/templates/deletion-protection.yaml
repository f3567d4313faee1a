{{- /* Kubernetes itself refuses these deletions, so they need no running operator. */ -}}
{{- $isServed := .Capabilities.APIVersions.Has "admissionregistration.k8s.io/v1/ValidatingAdmissionPolicy" }}
{{- $isEnabled := ne (toString (.Values.deletionPolicies).enabled) "false" }}
{{- if and $isEnabled $isServed .Values.rbac.create (include "pgherd.clusterWide" .) }}
{{- range $target, $cluster := dict "clusters" "oldObject" "namespaces" "params" }}
{{- $name := printf "%s-protected-%s" (include "pgherd.fullname" $) $target }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $name }}
  labels: {{- include "pgherd.labels" $ | nindent 4 }}
spec:
  {{- if eq $target "clusters" }}
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - {apiGroups: [acid.zalan.do], apiVersions: [v1], resources: [postgresqls], operations: [DELETE]}
  # A namespace that is being emptied loses its volumes anyway.
  matchConditions:
  - name: not-the-namespace-controller
    expression: request.userInfo.username != 'system:serviceaccount:kube-system:namespace-controller'
  {{- else }}
  # With Fail, no namespace could be deleted while the CRD is missing.
  failurePolicy: Ignore
  paramKind: {apiVersion: acid.zalan.do/v1, kind: postgresql}
  matchConstraints:
    resourceRules:
    - {apiGroups: [""], apiVersions: [v1], resources: [namespaces], operations: [DELETE]}
  {{- end }}
  validations:
  - expression: "!{{ $cluster }}.?spec.?deletionProtection.orValue(false)"
    reason: Forbidden
    messageExpression: >-
      'postgresql ' + request.namespace + '/' + {{ $cluster }}.metadata.name
      + ' has spec.deletionProtection. To delete it, first run: pgherd set -n '
      + request.namespace + ' ' + {{ $cluster }}.metadata.name + ' deletionProtection=false'
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $name }}
  labels: {{- include "pgherd.labels" $ | nindent 4 }}
spec:
  policyName: {{ $name }}
  validationActions: [Deny]
  {{- if eq $target "namespaces" }}
  paramRef: {selector: {}, parameterNotFoundAction: Allow}
  {{- end }}
{{- end }}
{{- end }}
