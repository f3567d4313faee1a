Service/acid-demo:
  metadata:
    labels:
      env: prod
      team: other
Service/acid-demo-repl:
  metadata:
    labels:
      env: prod
      team: other
Secret/postgres.acid-demo.credentials.postgresql.acid.zalan.do:
  metadata:
    labels:
      env: prod
      team: other
Secret/standby.acid-demo.credentials.postgresql.acid.zalan.do:
  metadata:
    labels:
      env: prod
      team: other
PodDisruptionBudget/postgres-acid-demo-pdb:
  metadata:
    labels:
      env: prod
      team: other
PodDisruptionBudget/postgres-acid-demo-critical-op-pdb:
  metadata:
    labels:
      env: prod
      team: other
StatefulSet/acid-demo:
  metadata:
    labels:
      env: prod
      team: other
  spec:
    template:
      metadata:
        labels:
          env: prod
          team: other
    volumeClaimTemplates:
      pgdata:
        metadata:
          labels:
            env: prod
            team: other
CronJob/logical-backup-acid-demo:
  metadata:
    labels:
      env: prod
      team: other
  spec:
    jobTemplate:
      metadata:
        labels:
          env: prod
          team: other
      spec:
        template:
          metadata:
            labels:
              env: prod
              team: other
          spec:
            affinity:
              podAffinity:
                preferredDuringSchedulingIgnoredDuringExecution:
                - weight: 1
                  podAffinityTerm:
                    labelSelector:
                      matchLabels:
                        application: spilo-logical-backup
                        cluster-name: acid-demo
                        team: other
                        env: prod
                    topologyKey: kubernetes.io/hostname
Secret/acid-demo-pooler-u:
  metadata:
    labels:
      env: prod
      team: other
PodDisruptionBudget/acid-demo-pooler:
  metadata:
    labels:
      env: prod
      team: other
Deployment/acid-demo-pooler:
  metadata:
    labels:
      env: prod
      team: other
  spec:
    template:
      metadata:
        labels:
          env: prod
          team: other
Secret/acid-demo-pooler-repl-u:
  metadata:
    labels:
      env: prod
      team: other
PodDisruptionBudget/acid-demo-pooler-repl:
  metadata:
    labels:
      env: prod
      team: other
Deployment/acid-demo-pooler-repl:
  metadata:
    labels:
      env: prod
      team: other
  spec:
    template:
      metadata:
        labels:
          env: prod
          team: other
