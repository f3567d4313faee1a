Service/acid-demo:
  metadata:
    labels:
      team: (gone)
Service/acid-demo-repl:
  metadata:
    labels:
      team: (gone)
Secret/postgres.acid-demo.credentials.postgresql.acid.zalan.do:
  metadata:
    labels:
      team: (gone)
Secret/standby.acid-demo.credentials.postgresql.acid.zalan.do:
  metadata:
    labels:
      team: (gone)
PodDisruptionBudget/postgres-acid-demo-pdb:
  metadata:
    labels:
      team: (gone)
PodDisruptionBudget/postgres-acid-demo-critical-op-pdb:
  metadata:
    labels:
      team: (gone)
StatefulSet/acid-demo:
  metadata:
    labels:
      team: (gone)
  spec:
    template:
      metadata:
        labels:
          team: (gone)
    volumeClaimTemplates:
      pgdata:
        metadata:
          labels:
            team: (gone)
