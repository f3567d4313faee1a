Service/acid-demo:
  metadata:
    annotations:
      external-dns.alpha.kubernetes.io/hostname: acid-demo-m.pg-demo.acid.zone.example.{unknown},demo.acid.zone.example
    labels:
      team: ACID
  spec:
    externalTrafficPolicy: Cluster
    loadBalancerSourceRanges:
    - 127.0.0.1/32
    type: LoadBalancer
Service/acid-demo-repl:
  metadata:
    annotations:
      external-dns.alpha.kubernetes.io/hostname: r.acid-demo.zone.example,demo-old.acid.{namespace}
    labels:
      team: ACID
  spec:
    externalTrafficPolicy: Cluster
    loadBalancerSourceRanges:
    - 127.0.0.1/32
    type: LoadBalancer
Secret/postgres.acid-demo.credentials.postgresql.acid.zalan.do:
  metadata:
    labels:
      team: ACID
Secret/standby.acid-demo.credentials.postgresql.acid.zalan.do:
  metadata:
    labels:
      team: ACID
PodDisruptionBudget/postgres-acid-demo-pdb:
  metadata:
    labels:
      team: ACID
PodDisruptionBudget/postgres-acid-demo-critical-op-pdb:
  metadata:
    labels:
      team: ACID
StatefulSet/acid-demo:
  metadata:
    labels:
      team: ACID
  spec:
    template:
      metadata:
        labels:
          team: ACID
    volumeClaimTemplates:
      pgdata:
        metadata:
          labels:
            team: ACID
