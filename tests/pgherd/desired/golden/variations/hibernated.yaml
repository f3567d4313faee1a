StatefulSet/acid-demo:
  spec:
    replicas: 0
CronJob/logical-backup-acid-demo:
  spec:
    suspend: true
Deployment/acid-demo-pooler:
  spec:
    replicas: 0
Deployment/acid-demo-pooler-repl:
  spec:
    replicas: 0
