StatefulSet/acid-demo:
  spec:
    template:
      spec:
        tolerations:
        - key: a
          operator: Exists
CronJob/logical-backup-acid-demo:
  spec:
    jobTemplate:
      spec:
        template:
          spec:
            tolerations:
            - key: a
              operator: Exists
Deployment/acid-demo-pooler:
  spec:
    template:
      spec:
        tolerations:
        - key: a
          operator: Exists
Deployment/acid-demo-pooler-repl:
  spec:
    template:
      spec:
        tolerations:
        - key: a
          operator: Exists
