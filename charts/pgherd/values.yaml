# values.schema.json lists every key, so Helm rejects misspelled ones.
# To convert values of the Zalando operator's chart, run `pgherd helm-values -f old-values.yaml`.

# -- The operator's image. The tag defaults to the chart's version. The default images of databases, poolers and
# logical backups come from the same registry.
image:
  registry: ghcr.io
  repository: pgherd/operator
  tag: ""
  pullPolicy: IfNotPresent
# -- For the operator and the console. Other pods get theirs from their service account (docs/install.md).
imagePullSecrets: []

# -- One replica holds the Lease. The other keeps its caches current and takes over within seconds.
replicaCount: 2

# By default, objects are named after the release, plus the chart's name unless the release's name contains it.
nameOverride: ""
fullnameOverride: ""

# -- Where to store the configuration: OperatorConfigurationCRD or ConfigMap. A ConfigMap cannot hold lists of
# objects (sidecars, infrastructure_roles_secrets).
configTarget: OperatorConfigurationCRD
# -- Name of an existing configuration in the release's namespace, to use instead of creating one. Also copy its
# content below (`pgherd config convert --to crd`): the chart derives permissions, port and network policy from it.
existingConfiguration: ""

# -- Operator options, as in an OperatorConfiguration (docs/reference). Omitted options keep their built-in
# defaults. null removes a value that the chart sets.
configuration:
  # Defaults to pgherd/postgres in image.registry, with the chart's version.
  docker_image: ""
  # The operator updates the CRDs at each start. Helm only creates missing ones.
  enable_crd_registration: true
  kubernetes:
    # "*": all namespaces, with a ClusterRole. Empty: the release's namespace. "a,b": these namespaces, which must
    # exist. Except with "*", the operator gets only Roles.
    watched_namespace: "*"
    # The database pods' ServiceAccount; their ClusterRole (or Role) has the same name. Do not change it while
    # clusters run.
    pod_service_account_name: postgres-pod
    # Database, pooler and backup pods meet the restricted Pod Security Standard. Clusters adopted from another
    # operator keep their security context.
    pod_security_restricted: true
  patroni:
    # During an API server outage, the primary keeps running as long as it reaches all members.
    enable_patroni_failsafe_mode: true
  # These are set explicitly because a ConfigMap and an OperatorConfiguration have different defaults for them.
  load_balancer:
    enable_master_load_balancer: false
  teams_api:
    enable_teams_api: false
    enable_admin_role_for_users: false
    enable_postgres_team_crd: false
  logging_rest_api:
    # Port for probes, metrics and the operator's API.
    api_port: 8080

# -- Manage only clusters whose annotation acid.zalan.do/controller has this ID.
controllerID:
  create: false
  # Empty: the full name of the release.
  name: ""

# -- Grant access to event streams (zalando.org/fabriceventstreams).
enableStreams: false

rbac:
  # -- Set false to create the roles yourself. Without the database pods' role, clusters stay in Creating.
  create: true
  # -- Use ClusterRoles even if only some namespaces are watched. Releases migrated from the Zalando operator need
  # this, because their database pods are bound to a ClusterRole (docs/zalando/migrate.md).
  clusterWide: false
  # -- Add clusters to Kubernetes' roles admin, edit and view. Needs cluster-wide permissions.
  createAggregateClusterRoles: false
  # -- Allow the operator to run commands in database pods. This is its strongest permission. Major upgrades,
  # `pgherd backup` and the repair of a lost superuser password need it.
  exec: true
serviceAccount:
  create: true
  # Empty: the full name of the release.
  name: ""
  annotations: {}

# -- PriorityClass for database pods, unless the configuration names one. Creating it needs cluster-wide permissions.
# Uninstalling keeps it, because pods that name a missing class cannot be recreated.
podPriorityClass:
  create: true
  # Empty: the full name of the release with -pod.
  name: ""
  value: 1000000

# -- Additional arguments for `pgherd run`, and additional environment variables.
extraArgs: []
extraEnvs: []

resources:
  requests: {cpu: 100m, memory: 128Mi}
  limits: {memory: 512Mi}

# -- Without IDs, the image's user 1000 applies, or the one that OpenShift assigns.
podSecurityContext:
  runAsNonRoot: true
  seccompProfile: {type: RuntimeDefault}
securityContext:
  allowPrivilegeEscalation: false
  capabilities: {drop: [ALL]}
  readOnlyRootFilesystem: true

# -- The operator's probes. null disables a probe.
startupProbe:
  httpGet: {path: /healthz, port: api}
  periodSeconds: 2
  timeoutSeconds: 5
  failureThreshold: 150
livenessProbe:
  httpGet: {path: /healthz, port: api}
  initialDelaySeconds: 10
  periodSeconds: 10
  timeoutSeconds: 5
  failureThreshold: 6
readinessProbe:
  httpGet: {path: /readyz, port: api}
  periodSeconds: 5
  timeoutSeconds: 5

podDisruptionBudget:
  enabled: true
  maxUnavailable: 1

deploymentAnnotations: {}
podAnnotations: {}
podLabels: {}
priorityClassName: ""
nodeSelector: {}
tolerations: []
affinity: {}
# -- With null, the replicas prefer different nodes, and the standby moves away from the leader when a node returns.
topologySpreadConstraints: null

deletionPolicies:
  # -- Let Kubernetes refuse to delete a cluster with spec.deletionProtection, and the namespace of a cluster that
  # has that field or no backup (docs/deletion.md).
  # Takes effect on Kubernetes 1.30 or later, if the chart creates cluster-wide roles.
  enabled: true

webhook:
  # -- Reject invalid manifests and unconfirmed deletions before they are stored (docs/install.md). Needs
  # cluster-wide permissions.
  enabled: false
  # If no operator answers, Ignore accepts requests unchecked, and Fail rejects them.
  failurePolicy: Ignore
  # A Secret with tls.crt, tls.key and ca.crt, for example from cert-manager. If empty, the operator issues and
  # renews its own certificate.
  certificateSecret: ""

# -- The shared web console (docs/console.md). Users sign in and act with their own Kubernetes permissions. The
# console's account can only list clusters and pods and read the operator's configuration.
console:
  enabled: false
  # -- Public URL, such as https://pgherd.example.org. Register this URL plus /signed-in with the issuer.
  address: ""
  # -- Reject all changes.
  readOnly: false
  signIn:
    # -- URL of the OpenID Connect issuer: Keycloak, Dex, Entra ID, Okta, Google …
    issuer: ""
    clientID: ""
    # Name of a Secret with the key client-secret.
    clientSecret: ""
    # Many issuers renew sessions only with the additional scope offline_access.
    scopes: [openid, email, profile]
    # The claim that holds the user name for impersonation.
    usernameClaim: email
    # Name of a ConfigMap with ca.crt, for an issuer with a private CA.
    authority: ""
    # The issuer's ports, for the network policy.
    ports: [443]
  # -- Groups (claim `groups`) and users that the console may impersonate. Needed only if the API server does not
  # trust the issuer. Bind roles to these names.
  impersonate:
    groups: []
    users: []
  service:
    type: ClusterIP
    port: 80
    nodePort: null
    annotations: {}
  # The host comes from `address`.
  ingress:
    enabled: false
    ingressClassName: ""
    annotations: {}
    tls: []
  # Variables of the Zalando UI (docs/zalando/http-api.md), such as [{name: TEAMS, value: '["payments"]'}].
  extraEnvs: []
  # NetworkPolicyPeers that may reach the console. Empty allows all.
  from: []
  podAnnotations: {}
  resources:
    requests: {cpu: 50m, memory: 128Mi}
    limits: {memory: 512Mi}

# -- Name of a Secret whose key `token` grants access to /config/ in the operator's API. If empty, the full
# configuration is readable only from inside the operator's pod.
apiTokenSecret: ""

# -- The Service for probes, metrics and the operator's API.
service:
  annotations: {}

networkPolicy:
  # -- Ingress: the API port, from the release's namespace and from `from`. Egress: DNS, the API server,
  # database pods and poolers.
  enabled: true
  # NetworkPolicyPeers that may use the operator's API too, for example Prometheus.
  from: []
  # Ports of the API server and the Teams API.
  apiServerPorts: [443, 6443]
  # Additional egress rules.
  extraEgress: []

# -- For the Prometheus operator; needs its CRDs.
serviceMonitor:
  enabled: false
  interval: 30s
  labels: {}

# -- Metrics of PostgreSQL and PgBouncer in all namespaces, for the Prometheus operator; needs its CRDs.
podMonitors:
  enabled: false
  interval: 30s
  labels: {}

# -- Alerts for the Prometheus operator (docs/monitoring.md); needs its CRDs. Without it: monitoring/alerts.yaml of this chart.
prometheusRule:
  enabled: false
  # Labels that your Prometheus selects rules by, often {release: NAME}.
  labels: {}
  # Base URL of your copy of docs/runbooks. Defaults to the console, if it is enabled.
  runbooks: ""

# -- Grafana dashboards, as ConfigMaps that its sidecar finds by their labels.
dashboards:
  enabled: false
  labels: {grafana_dashboard: "1"}
  # For example {grafana_folder: PostgreSQL}.
  annotations: {}
