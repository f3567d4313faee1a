apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "pgherd.fullname" . }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "pgherd.labels" . | nindent 4 }}
  {{- with .Values.deploymentAnnotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  replicas: {{ .Values.replicaCount }}
  revisionHistoryLimit: 3
  selector:
    matchLabels: {{- include "pgherd.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "pgherd.selector" . | nindent 8 }}
        {{- with .Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      annotations:
        # Restarts the operator when the configuration changes, because some options are read only at startup.
        checksum/config: {{ include "pgherd.configuration" . | sha256sum }}
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      serviceAccountName: {{ include "pgherd.serviceAccountName" . }}
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets: {{- toYaml . | nindent 6 }}
      {{- end }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . }}
      {{- end }}
      securityContext: {{- toYaml .Values.podSecurityContext | nindent 8 }}
      {{- with .Values.nodeSelector }}
      nodeSelector: {{- toYaml . | nindent 8 }}
      {{- end }}
      tolerations:
      {{- $tolerated := list }}
      {{- range .Values.tolerations }}
      - {{ toJson . }}
      {{- if eq (.effect | default "NoExecute") "NoExecute" }}{{ $tolerated = append $tolerated (.key | default "") }}{{ end }}
      {{- end }}
      {{- /* Kubernetes' default would keep a pod on a lost node for 300 s. */}}
      {{- range list "node.kubernetes.io/not-ready" "node.kubernetes.io/unreachable" }}
      {{- if not (or (has . $tolerated) (has "" $tolerated)) }}
      - {key: {{ . }}, operator: Exists, effect: NoExecute, tolerationSeconds: 10}
      {{- end }}
      {{- end }}
      {{- with .Values.affinity }}
      affinity: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- if kindIs "invalid" .Values.topologySpreadConstraints }}
      topologySpreadConstraints:
      - maxSkew: 1
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: ScheduleAnyway
        # Otherwise the pods that a rollout replaces would count, and both new ones could get the same node.
        matchLabelKeys: [pod-template-hash]
        labelSelector:
          matchLabels: {{- include "pgherd.selector" . | nindent 12 }}
      {{- else if .Values.topologySpreadConstraints }}
      topologySpreadConstraints: {{- toYaml .Values.topologySpreadConstraints | nindent 6 }}
      {{- end }}
      containers:
      - name: operator
        image: {{ include "pgherd.image" . }}
        imagePullPolicy: {{ .Values.image.pullPolicy }}
        args:
        - run
        {{- with .Values.extraArgs }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        ports:
        - {name: api, containerPort: {{ include "pgherd.apiPort" . }}, protocol: TCP}
        {{- if .Values.webhook.enabled }}
        - {name: webhook, containerPort: 9443, protocol: TCP}
        {{- end }}
        env:
        {{- if eq .Values.configTarget "ConfigMap" }}
        - {name: CONFIG_MAP_NAME, value: {{ include "pgherd.configurationName" . | quote }}}
        {{- else }}
        - {name: POSTGRES_OPERATOR_CONFIGURATION_OBJECT, value: {{ include "pgherd.configurationName" . | quote }}}
        {{- end }}
        - {name: OPERATOR_NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
        {{- if and (kindIs "invalid" .Values.topologySpreadConstraints) (gt (int .Values.replicaCount) 1) }}
        - {name: PGHERD_SPREAD, value: {{ include "pgherd.selector" . | replace ": " "=" | replace "\n" "," | quote }}}
        {{- end }}
        {{- with include "pgherd.controllerID" . }}
        - {name: CONTROLLER_ID, value: {{ . | quote }}}
        {{- end }}
        {{- if .Values.webhook.enabled }}
        - {name: PGHERD_WEBHOOK, value: {{ include "pgherd.fullname" . | quote }}}
        {{- with .Values.webhook.certificateSecret }}
        - {name: PGHERD_WEBHOOK_SECRET, value: {{ . | quote }}}
        {{- end }}
        {{- end }}
        {{- with .Values.apiTokenSecret }}
        - {name: PGHERD_API_TOKEN, valueFrom: {secretKeyRef: {name: {{ . }}, key: token}}}
        {{- end }}
        {{- with .Values.extraEnvs }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        {{- with and .Values.livenessProbe .Values.startupProbe }}
        startupProbe: {{- toYaml . | nindent 10 }}
        {{- end }}
        {{- with .Values.livenessProbe }}
        livenessProbe: {{- toYaml . | nindent 10 }}
        {{- end }}
        {{- with .Values.readinessProbe }}
        readinessProbe: {{- toYaml . | nindent 10 }}
        {{- end }}
        resources: {{- toYaml .Values.resources | nindent 10 }}
        securityContext: {{- toYaml .Values.securityContext | nindent 10 }}
