StatefulSet/acid-demo:
  spec:
    template:
      spec:
        terminationGracePeriodSeconds: 90
CronJob/logical-backup-acid-demo:
  spec:
    jobTemplate:
      spec:
        template:
          spec:
            terminationGracePeriodSeconds: 90
Deployment/acid-demo-pooler:
  spec:
    template:
      spec:
        terminationGracePeriodSeconds: 90
Deployment/acid-demo-pooler-repl:
  spec:
    template:
      spec:
        terminationGracePeriodSeconds: 90
