# Values of the chart. Every key is known to values.schema.json, so that a misspelt one is refused.
# Of the reference's chart: `pgherd helm-values -f old-values.yaml` writes such a file from its values.

# -- Image of the operator. An empty tag is the version of the chart.
image:
  registry: docker.io
  repository: pgherd/operator
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# -- Two replicas: one leads by a Lease, the other has all in its caches and takes over within seconds.
replicaCount: 2

# Names as Helm charts usually make them: the release's name, with the chart's when it is not in there.
nameOverride: ""
fullnameOverride: ""

# -- Where the configuration below is written: an object OperatorConfiguration (OperatorConfigurationCRD), or a
# ConfigMap, which cannot say lists of objects (sidecars, infrastructure_roles_secrets).
configTarget: OperatorConfigurationCRD
# -- The name of such an object that is there already, in the release's namespace: the chart then writes none. Give its
# content below as well (`pgherd config convert --to crd`): rights, port and network policy are made from it.
existingConfiguration: ""

# -- The operator's settings, exactly as in an OperatorConfiguration (docs/reference). What is not here has its
# default. Only these differ from the defaults of the code: they are for installations that begin with this chart.
configuration:
  # Empty: the image docker.io/pgherd/postgres of this version.
  docker_image: ""
  # The operator brings the CRDs up to date at each start. Helm only makes them where they are missing.
  enable_crd_registration: true
  kubernetes:
    # "*": all namespaces, by a ClusterRole. Empty: that of the release. "a" or "a,b": those. In the latter cases the
    # operator gets Roles in these namespaces and nothing else; they must exist.
    watched_namespace: "*"
    # The database pods' ServiceAccount; their ClusterRole (or Role) has the same name. Do not change it while
    # clusters run.
    pod_service_account_name: postgres-pod
    # Database, pooler and backup pods pass the restricted Pod Security Standard: no root, no capabilities. Clusters that
    # were taken over from another operator keep what they have.
    pod_security_restricted: true
  patroni:
    # A primary goes on while it reaches all its members, although the API server is away.
    enable_patroni_failsafe_mode: true
  # Said here because the two forms of the configuration have different defaults for it: no load balancer unless a
  # manifest asks for one, no Teams API.
  load_balancer:
    enable_master_load_balancer: false
  teams_api:
    enable_teams_api: false
    enable_admin_role_for_users: false
    enable_postgres_team_crd: false
  logging_rest_api:
    # Port of health, metrics and the operator's API.
    api_port: 8080

# -- Only the resources `postgresql` with this in their annotation acid.zalan.do/controller are for this operator.
controllerID:
  create: false
  # Empty: the full name of the release.
  name: ""

# -- Rights for the event streams of another operator (zalando.org/fabriceventstreams).
enableStreams: false

rbac:
  # -- false: the roles are made by somebody else. Without the database pods' role no cluster gets beyond Creating.
  create: true
  # -- true: ClusterRoles, although the operator looks after some namespaces only. For releases of the Zalando operator,
  # whose database pods have their rights by a ClusterRole (docs/zalando/migrate.md).
  clusterWide: false
  # -- Rights on clusters for people who have Kubernetes' roles admin, edit and view. Needs cluster-wide rights.
  createAggregateClusterRoles: false
  # -- The right to run commands in database pods, the strongest that the operator has. Without it there are no major
  # upgrades and no `pgherd backup`, and a superuser whose Secret was lost has to be mended by hand.
  exec: true
serviceAccount:
  create: true
  # Empty: the full name of the release.
  name: ""
  annotations: {}

# -- PriorityClass of the database pods, written into the configuration unless that names one. Stays when the release
# is uninstalled, because pods that name a missing class cannot be made again.
podPriorityClass:
  create: true
  # Empty: the full name of the release with -pod.
  name: ""
  value: 1000000

# -- Further arguments of `pgherd run`, and environment variables, as in a container.
extraArgs: []
extraEnvs: []

resources:
  requests: {cpu: 100m, memory: 128Mi}
  limits: {memory: 512Mi}

podSecurityContext:
  runAsNonRoot: true
  runAsUser: 1000
  runAsGroup: 1000
  seccompProfile: {type: RuntimeDefault}
securityContext:
  allowPrivilegeEscalation: false
  capabilities: {drop: [ALL]}
  readOnlyRootFilesystem: true

# -- Probes of the operator; null leaves one out.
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
# -- null: the replicas keep to different nodes where they can.
topologySpreadConstraints: null

webhook:
  # -- The API server asks the operator before it stores a cluster: what `pgherd validate` calls a fault is refused at once,
  # and so is a deletion that lacks its confirmation (docs/install.md). Needs rights in the whole cluster.
  enabled: false
  # Ignore: while no operator answers, everything is stored unchecked. Fail: then nothing is.
  failurePolicy: Ignore
  # A Secret with tls.crt, tls.key and ca.crt that somebody else looks after, as cert-manager. Empty: the operator makes
  # and renews its certificate.
  certificateSecret: ""

# -- The web console for people who sign in (docs/console.md). What somebody sees and may do there is what the API server
# allows him; the console itself may only list clusters and pods.
console:
  enabled: false
  # -- By which browsers reach it, as https://pgherd.example.org. The issuer has to know this address with /signed-in.
  address: ""
  # -- Nobody can change anything by it.
  readOnly: false
  signIn:
    # -- Of OpenID Connect: Keycloak, Dex, Entra ID, Okta, Google …
    issuer: ""
    clientID: ""
    # Name of a Secret with the key client-secret.
    clientSecret: ""
    # With offline_access many issuers let people stay signed in without a detour over their page.
    scopes: [openid, email, profile]
    # What people are called, where they are impersonated.
    usernameClaim: email
    # Name of a ConfigMap with ca.crt, for an issuer whose certificate nobody else trusts.
    authority: ""
    # Ports at which the issuer may listen.
    ports: [443]
  # -- Only for an API server that does not trust the issuer itself: whose rights the console may use for people whose id
  # token has these groups (claim `groups`), or who are called like these users. Bind roles to these names.
  impersonate:
    groups: []
    users: []
  service:
    type: ClusterIP
    port: 80
    nodePort: null
    annotations: {}
  # The host is that of the address.
  ingress:
    enabled: false
    ingressClassName: ""
    annotations: {}
    tls: []
  # Further variables, as [{name: TEAMS, value: '["payments"]'}]: those of the Zalando operator's UI (docs/console.md).
  extraEnvs: []
  # NetworkPolicyPeers that may reach it; empty: all, because people come through an ingress.
  from: []
  podAnnotations: {}
  resources:
    requests: {cpu: 50m, memory: 128Mi}
    limits: {memory: 512Mi}

# -- Name of a Secret whose key `token` opens the page /config/ of the operator's API to who is not in its pod. Empty:
# to nobody else.
apiTokenSecret: ""

# -- The Service of health, metrics and the operator's API.
service:
  annotations: {}

networkPolicy:
  # -- In: only the API's port, from pods of the release's namespace and from `from`. Out: DNS, the API server, and
  # PostgreSQL and Patroni of database pods.
  enabled: true
  # NetworkPolicyPeers that may use the operator's API too, for example Prometheus.
  from: []
  # Ports at which an API server (or a Teams API) may listen.
  apiServerPorts: [443, 6443]
  # Further rules for what the operator may reach.
  extraEgress: []

# -- For the Prometheus operator; needs its CRDs.
serviceMonitor:
  enabled: false
  interval: 30s
  labels: {}

# -- Alerts for the Prometheus operator (docs/monitoring.md); needs its CRDs. Without it: monitoring/alerts.yaml of this chart.
prometheusRule:
  enabled: false
  # By which your Prometheus finds rules, often {release: NAME}.
  labels: {}
  # Where the pages lie that alerts lead to, docs/runbooks. Empty: in the console, where it is enabled.
  runbooks: ""

# -- Grafana dashboards, as ConfigMaps that its sidecar finds by their labels.
dashboards:
  enabled: false
  labels: {grafana_dashboard: "1"}
  # For example {grafana_folder: PostgreSQL}.
  annotations: {}
