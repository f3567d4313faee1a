{{- if .Values.console.enabled }}
{{- $console := .Values.console }}
{{- $watched := include "pgherd.watched" . | fromJson }}
{{- $name := include "pgherd.consoleName" . }}
{{- $address := required "console.address: set the console's public URL, such as https://pgherd.example.org" $console.address }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "pgherd.consoleLabels" . | nindent 4 }}
spec:
  # Sessions are kept in the memory of one process. After a restart, users sign in again.
  replicas: 1
  strategy: {type: Recreate}
  revisionHistoryLimit: 3
  selector:
    matchLabels: {{- include "pgherd.consoleSelector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "pgherd.consoleLabels" . | nindent 8 }}
      {{- with $console.podAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      serviceAccountName: {{ $name }}
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets: {{- toYaml . | nindent 6 }}
      {{- end }}
      securityContext: {{- toYaml .Values.podSecurityContext | nindent 8 }}
      {{- with .Values.nodeSelector }}
      nodeSelector: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations: {{- toYaml . | nindent 6 }}
      {{- end }}
      {{- with .Values.affinity }}
      affinity: {{- toYaml . | nindent 8 }}
      {{- end }}
      containers:
      - name: console
        image: {{ include "pgherd.image" . }}
        imagePullPolicy: {{ .Values.image.pullPolicy }}
        args: [console, --shared]
        ports:
        - {name: http, containerPort: 8081, protocol: TCP}
        env:
        - {name: APP_URL, value: {{ $address | quote }}}
        - {name: SERVER_PORT, value: "8081"}
        - {name: TARGET_NAMESPACE, value: {{ $watched.all | ternary "*" (join "," $watched.names) | quote }}}
        - {name: OPERATOR_CONFIGURATION, value: {{ printf "%s%s/%s" (eq .Values.configTarget "ConfigMap" | ternary "configmap/" "") .Release.Namespace (include "pgherd.configurationName" .) | quote }}}
        - {name: OPERATOR_API_URL, value: {{ printf "http://%s.%s:%s" (include "pgherd.fullname" .) .Release.Namespace (include "pgherd.apiPort" .) | quote }}}
        - {name: READ_ONLY_MODE, value: {{ $console.readOnly | quote }}}
        - {name: OIDC_ISSUER, value: {{ required "console.signIn.issuer: set the URL of your OpenID Connect issuer" $console.signIn.issuer | quote }}}
        - {name: OIDC_CLIENT_ID, value: {{ required "console.signIn.clientID: set the client ID that you registered with the issuer" $console.signIn.clientID | quote }}}
        {{- with $console.signIn.clientSecret }}
        - {name: OIDC_CLIENT_SECRET, valueFrom: {secretKeyRef: {name: {{ . }}, key: client-secret}}}
        {{- end }}
        - {name: OIDC_SCOPES, value: {{ join " " $console.signIn.scopes | quote }}}
        - {name: OIDC_USERNAME_CLAIM, value: {{ $console.signIn.usernameClaim | quote }}}
        {{- if $console.signIn.authority }}
        - {name: OIDC_CA_FILE, value: /etc/pgherd/issuer/ca.crt}
        {{- end }}
        - {name: IMPERSONATE_USERS, value: {{ toJson $console.impersonate.users | quote }}}
        - {name: IMPERSONATE_GROUPS, value: {{ toJson $console.impersonate.groups | quote }}}
        {{- with $console.extraEnvs }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        readinessProbe:
          httpGet: {path: /health, port: http}
          periodSeconds: 5
          timeoutSeconds: 5
        startupProbe:
          httpGet: {path: /health, port: http}
          periodSeconds: 2
          timeoutSeconds: 5
          failureThreshold: 150
        livenessProbe:
          httpGet: {path: /health, port: http}
          initialDelaySeconds: 10
          periodSeconds: 10
          timeoutSeconds: 5
          failureThreshold: 6
        resources: {{- toYaml $console.resources | nindent 10 }}
        securityContext: {{- toYaml .Values.securityContext | nindent 10 }}
        {{- if $console.signIn.authority }}
        volumeMounts:
        - {name: issuer, mountPath: /etc/pgherd/issuer, readOnly: true}
        {{- end }}
      {{- with $console.signIn.authority }}
      volumes:
      - {name: issuer, configMap: {name: {{ . }}}}
      {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "pgherd.consoleLabels" . | nindent 4 }}
  {{- with $console.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ $console.service.type }}
  selector: {{- include "pgherd.consoleSelector" . | nindent 4 }}
  ports:
  - name: http
    port: {{ $console.service.port }}
    targetPort: http
    protocol: TCP
    {{- with $console.service.nodePort }}
    nodePort: {{ . }}
    {{- end }}
{{- if $console.ingress.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "pgherd.consoleLabels" . | nindent 4 }}
  {{- with $console.ingress.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  {{- with $console.ingress.ingressClassName }}
  ingressClassName: {{ . }}
  {{- end }}
  {{- with $console.ingress.tls }}
  tls: {{- toYaml . | nindent 2 }}
  {{- end }}
  rules:
  - host: {{ (urlParse $address).hostname | quote }}
    http:
      paths:
      - path: /
        pathType: Prefix
        backend: {service: {name: {{ $name }}, port: {name: http}}}
{{- end }}
{{- if .Values.networkPolicy.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "pgherd.consoleLabels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "pgherd.consoleSelector" . | nindent 6 }}
  policyTypes: [Ingress, Egress]
  ingress:
  - ports:
    - {port: http, protocol: TCP}
    {{- with $console.from }}
    from: {{- toYaml . | nindent 4 }}
    {{- end }}
  egress:
  # DNS, the API server, and the issuer.
  - ports:
    - {port: 53, protocol: UDP}
    - {port: 53, protocol: TCP}
    # OpenShift checks the port of its DNS pods, not of their Service.
    - {port: 5353, protocol: UDP}
    - {port: 5353, protocol: TCP}
    {{- range concat .Values.networkPolicy.apiServerPorts $console.signIn.ports | uniq }}
    - {port: {{ . }}, protocol: TCP}
    {{- end }}
  # The operator's HTTP API.
  - to:
    - podSelector:
        matchLabels: {{- include "pgherd.selector" . | nindent 10 }}
    ports:
    - {port: {{ include "pgherd.apiPort" . }}, protocol: TCP}
  # Previews read what the operator reads: PostgreSQL, Patroni and the settings of poolers.
  - to:
    - namespaceSelector: {}
      podSelector:
        matchLabels: {{- toYaml (default (dict "application" "spilo") (.Values.configuration.kubernetes).cluster_labels) | nindent 10 }}
    ports:
    - {port: 5432, protocol: TCP}
    - {port: 8008, protocol: TCP}
    - {port: 8009, protocol: TCP}
    - {port: 8010, protocol: TCP}
  - to:
    - namespaceSelector: {}
      podSelector:
        matchLabels: {application: db-connection-pooler}
    ports:
    - {port: 8008, protocol: TCP}
{{- end }}
{{- end }}
