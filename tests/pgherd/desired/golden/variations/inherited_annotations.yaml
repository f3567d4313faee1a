Service/acid-demo:
  metadata:
    annotations:
      owned-by: me
Service/acid-demo-repl:
  metadata:
    annotations:
      owned-by: me
Secret/postgres.acid-demo.credentials.postgresql.acid.zalan.do:
  metadata:
    annotations:
      owned-by: me
Secret/standby.acid-demo.credentials.postgresql.acid.zalan.do:
  metadata:
    annotations:
      owned-by: me
Secret/pooler.acid-demo.credentials.postgresql.acid.zalan.do:
  metadata:
    annotations:
      owned-by: me
PodDisruptionBudget/postgres-acid-demo-pdb:
  metadata:
    annotations:
      owned-by: me
PodDisruptionBudget/postgres-acid-demo-critical-op-pdb:
  metadata:
    annotations:
      owned-by: me
StatefulSet/acid-demo:
  metadata:
    annotations:
      owned-by: me
  spec:
    template:
      metadata:
        annotations:
          owned-by: me
    volumeClaimTemplates:
      pgdata:
        metadata:
          annotations:
            owned-by: me
CronJob/logical-backup-acid-demo:
  metadata:
    annotations:
      owned-by: me
  spec:
    jobTemplate:
      metadata:
        annotations:
          owned-by: me
      spec:
        template:
          metadata:
            annotations:
              owned-by: me
Secret/acid-demo-pooler-u:
  metadata:
    annotations:
      owned-by: me
PodDisruptionBudget/acid-demo-pooler:
  metadata:
    annotations:
      owned-by: me
Deployment/acid-demo-pooler:
  metadata:
    annotations:
      owned-by: me
  spec:
    template:
      metadata:
        annotations:
          owned-by: me
Service/acid-demo-pooler:
  metadata:
    annotations:
      owned-by: me
Secret/acid-demo-pooler-repl-u:
  metadata:
    annotations:
      owned-by: me
PodDisruptionBudget/acid-demo-pooler-repl:
  metadata:
    annotations:
      owned-by: me
Deployment/acid-demo-pooler-repl:
  metadata:
    annotations:
      owned-by: me
  spec:
    template:
      metadata:
        annotations:
          owned-by: me
Service/acid-demo-pooler-repl:
  metadata:
    annotations:
      owned-by: me
