# NetworkPolicies for a namespace that denies traffic by default. Before you apply them, check these values:
#
# * `pgherd` is the operator's namespace and the chart's name (`nameOverride`).
# * `application: spilo` comes from the option `cluster_labels`. Add `cluster-name` to isolate clusters from each other.
# * Clients need the label `database-client: "true"`. For clients in other namespaces, add a namespaceSelector.
# * 443 and 6443 are the ports of the API server's Service and of the server itself. Network plugins check one or the other.
# * Add an egress port for an object store that does not use 443, and ingress to port 8080 for Prometheus.
# * 5353 is the DNS port of OpenShift. 6432, 6433, 8009 and 8010 are the ports of poolers that run as sidecars.
# * The rule for port 2379 is needed only with the option `etcd_host`. It assumes that etcd runs in the namespace `etcd`.
#
# `pgherd psql` and `pgherd switchover` fall back to the API server and need no rule.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: database-pods}
spec:
  podSelector: {matchLabels: {application: spilo}}
  policyTypes: [Ingress, Egress]
  ingress:
  - from:
    - podSelector: {matchLabels: {application: spilo}}
    - namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: pgherd}}
      podSelector: {matchLabels: {app.kubernetes.io/name: pgherd}}
    ports: [{port: 5432, protocol: TCP}, {port: 8008, protocol: TCP}, {port: 8009, protocol: TCP}, {port: 8010, protocol: TCP}]
  - from:
    - podSelector: {matchLabels: {application: db-connection-pooler}}
    - podSelector: {matchLabels: {database-client: "true"}}
    ports: [{port: 5432, protocol: TCP}, {port: 6432, protocol: TCP}, {port: 6433, protocol: TCP}]
  egress:
  - ports: [{port: 53, protocol: UDP}, {port: 53, protocol: TCP}, {port: 5353, protocol: UDP}, {port: 5353, protocol: TCP}]
  - ports: [{port: 443, protocol: TCP}, {port: 6443, protocol: TCP}]
  - to: [{podSelector: {matchLabels: {application: spilo}}}]
    ports: [{port: 5432, protocol: TCP}, {port: 8008, protocol: TCP}]
  - to: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: etcd}}}]
    ports: [{port: 2379, protocol: TCP}]
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: poolers}
spec:
  podSelector: {matchLabels: {application: db-connection-pooler}}
  policyTypes: [Ingress, Egress]
  ingress:
  - from: [{podSelector: {matchLabels: {database-client: "true"}}}]
    ports: [{port: 5432, protocol: TCP}]
  # The operator pauses the pooler during a switchover, and probes it if its node is silent.
  - from:
    - namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: pgherd}}
      podSelector: {matchLabels: {app.kubernetes.io/name: pgherd}}
    ports: [{port: 5432, protocol: TCP}, {port: 8008, protocol: TCP}]
  egress:
  - ports: [{port: 53, protocol: UDP}, {port: 53, protocol: TCP}, {port: 5353, protocol: UDP}, {port: 5353, protocol: TCP}]
  - to: [{podSelector: {matchLabels: {application: spilo}}}]
    ports: [{port: 5432, protocol: TCP}]
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: database-clients}
spec:
  podSelector: {matchLabels: {database-client: "true"}}
  policyTypes: [Egress]
  egress:
  - ports: [{port: 53, protocol: UDP}, {port: 53, protocol: TCP}, {port: 5353, protocol: UDP}, {port: 5353, protocol: TCP}]
  - to: [{podSelector: {matchLabels: {application: spilo}}}, {podSelector: {matchLabels: {application: db-connection-pooler}}}]
    ports: [{port: 5432, protocol: TCP}, {port: 6432, protocol: TCP}, {port: 6433, protocol: TCP}]
