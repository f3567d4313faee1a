StatefulSet/acid-demo:
  spec:
    template:
      spec:
        tolerations:
        - key: dedicated
          operator: Equal
          effect: NoSchedule
CronJob/logical-backup-acid-demo:
  spec:
    jobTemplate:
      spec:
        template:
          spec:
            tolerations:
            - key: dedicated
              operator: Equal
              effect: NoSchedule
Deployment/acid-demo-pooler:
  spec:
    template:
      spec:
        tolerations:
        - key: dedicated
          operator: Equal
          effect: NoSchedule
Deployment/acid-demo-pooler-repl:
  spec:
    template:
      spec:
        tolerations:
        - key: dedicated
          operator: Equal
          effect: NoSchedule
