# pgherd's image serves the common metrics itself. For the others, or with the Spilo image:
# a cluster with postgres_exporter as a sidecar, and a PodMonitor for the Prometheus operator.
# When the cluster is running: pgherd psql acid-shop -c 'GRANT pg_monitor TO monitoring'
apiVersion: acid.zalan.do/v1
kind: postgresql
metadata:
  name: acid-shop
spec:
  teamId: acid
  numberOfInstances: 2
  volume: {size: 1Gi}
  postgresql: {version: "18"}
  users: {monitoring: []}
  sidecars:
  - name: exporter
    image: quay.io/prometheuscommunity/postgres-exporter:v0.17.1
    ports: [{name: metrics, containerPort: 9187}]
    env:
    - {name: DATA_SOURCE_URI, value: "localhost:5432/postgres?sslmode=require"}
    - {name: DATA_SOURCE_USER, value: monitoring}
    - name: DATA_SOURCE_PASS
      valueFrom:
        secretKeyRef: {name: monitoring.acid-shop.credentials.postgresql.acid.zalan.do, key: password}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: postgres
spec:
  namespaceSelector: {any: true}
  selector: {matchLabels: {application: spilo}}
  podMetricsEndpoints: [{port: metrics}]
