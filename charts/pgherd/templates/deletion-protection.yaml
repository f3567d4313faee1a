{{- /*
Kubernetes itself refuses these deletions, so they need no running operator. The version decides, because helm template
lists no APIs without --api-versions.
*/ -}}
{{- $isServed := semverCompare ">=1.30.0-0" .Capabilities.KubeVersion.Version }}
{{- $isEnabled := ne (toString (.Values.deletionPolicies).enabled) "false" }}
{{- if and $isEnabled $isServed .Values.rbac.create (include "pgherd.clusterWide" .) }}
{{- range $target := list "clusters" "namespaces" "claims" "volumes" }}
{{- $subject := eq $target "clusters" | ternary "oldObject" "params" }}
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
  {{- if eq $target "namespaces" }}
  # With Fail, no namespace could be deleted while the CRD is missing. An API server that has just started cannot
  # resolve it either. The policy for claims covers both cases, and this one the time until the operator has labeled them.
  failurePolicy: Ignore
  paramKind: {apiVersion: acid.zalan.do/v1, kind: postgresql}
  {{- else }}
  failurePolicy: Fail
  paramKind: {apiVersion: v1, kind: PersistentVolumeClaim}
  {{- end }}
  matchConstraints:
    resourceRules:
    - {apiGroups: [""], apiVersions: [v1], resources: [namespaces], operations: [DELETE]}
  {{- end }}
  validations:
  {{- if eq $target "volumes" }}
  - expression: has(params.metadata.deletionTimestamp)
    reason: Forbidden
    messageExpression: >-
      'the volumes of postgresql ' + request.namespace + '/' + params.metadata.labels['pgherd.io/only-copy']
      + ' may have the only copy of its data. To destroy it, first run: pgherd delete -n '
      + request.namespace + ' ' + params.metadata.labels['pgherd.io/only-copy']
  {{- else if eq $target "claims" }}
  - expression: has(params.metadata.deletionTimestamp)
    reason: Forbidden
    messageExpression: >-
      'postgresql ' + request.namespace + '/' + params.metadata.labels['pgherd.io/protected']
      + ' has spec.deletionProtection. To delete it, first run: pgherd set -n '
      + request.namespace + ' ' + params.metadata.labels['pgherd.io/protected'] + ' deletionProtection=false'
  {{- else }}
  - expression: "!{{ $subject }}.?spec.?deletionProtection.orValue(false)"
    reason: Forbidden
    messageExpression: >-
      'postgresql ' + request.namespace + '/' + {{ $subject }}.metadata.name
      + ' has spec.deletionProtection. To delete it, first run: pgherd set -n '
      + request.namespace + ' ' + {{ $subject }}.metadata.name + ' deletionProtection=false'
  {{- end }}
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
  {{- else if eq $target "claims" }}
  paramRef:
    selector: {matchExpressions: [{key: pgherd.io/protected, operator: Exists}]}
    parameterNotFoundAction: Allow
  {{- else if eq $target "volumes" }}
  paramRef:
    selector:
      matchExpressions:
      - {key: pgherd.io/only-copy, operator: Exists}
      # The fix of this policy fails for a protected cluster.
      - {key: pgherd.io/protected, operator: DoesNotExist}
    parameterNotFoundAction: Allow
  {{- end }}
{{- end }}
{{- end }}
