Service/acid-demo:
  metadata:
    annotations:
      a: '4'
      d: '1'
      b: '3'
      c: '2'
      external-dns.alpha.kubernetes.io/hostname: acid-demo.pg-demo.db.example.com,demo.acid.db.example.com
  spec:
    externalTrafficPolicy: Cluster
    loadBalancerSourceRanges:
    - 127.0.0.1/32
    type: LoadBalancer
Service/acid-demo-repl:
  metadata:
    annotations:
      a: '4'
      d: '1'
      b: '2'
      c: '3'
Secret/postgres.acid-demo.credentials.postgresql.acid.zalan.do:
  metadata:
    annotations:
      a: '4'
Secret/standby.acid-demo.credentials.postgresql.acid.zalan.do:
  metadata:
    annotations:
      a: '4'
Secret/pooler.acid-demo.credentials.postgresql.acid.zalan.do:
  metadata:
    annotations:
      a: '4'
PodDisruptionBudget/postgres-acid-demo-pdb:
  metadata:
    annotations:
      a: '4'
PodDisruptionBudget/postgres-acid-demo-critical-op-pdb:
  metadata:
    annotations:
      a: '4'
StatefulSet/acid-demo:
  metadata:
    annotations:
      a: '4'
  spec:
    template:
      metadata:
        annotations:
          a: '4'
    volumeClaimTemplates:
      pgdata:
        metadata:
          annotations:
            a: '4'
Secret/acid-demo-pooler-u:
  metadata:
    annotations:
      a: '4'
PodDisruptionBudget/acid-demo-pooler:
  metadata:
    annotations:
      a: '4'
Deployment/acid-demo-pooler:
  metadata:
    annotations:
      a: '4'
  spec:
    template:
      metadata:
        annotations:
          a: '4'
Service/acid-demo-pooler:
  metadata:
    annotations:
      a: '4'
      d: '1'
      b: '3'
      c: '2'
      external-dns.alpha.kubernetes.io/hostname: mine
Secret/acid-demo-pooler-repl-u:
  metadata:
    annotations:
      a: '4'
PodDisruptionBudget/acid-demo-pooler-repl:
  metadata:
    annotations:
      a: '4'
Deployment/acid-demo-pooler-repl:
  metadata:
    annotations:
      a: '4'
  spec:
    template:
      metadata:
        annotations:
          a: '4'
Service/acid-demo-pooler-repl:
  metadata:
    annotations:
      a: '4'
      d: '1'
      b: '2'
      c: '3'
