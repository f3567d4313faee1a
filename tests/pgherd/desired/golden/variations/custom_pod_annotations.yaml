StatefulSet/acid-demo:
  spec:
    template:
      metadata:
        annotations:
          a: '1'
          b: '2'
CronJob/logical-backup-acid-demo:
  metadata:
    annotations:
      a: '1'
      b: '2'
  spec:
    jobTemplate:
      metadata:
        annotations:
          a: '1'
          b: '2'
      spec:
        template:
          metadata:
            annotations:
              a: '1'
              b: '2'
Deployment/acid-demo-pooler:
  spec:
    template:
      metadata:
        annotations:
          a: '1'
          b: '2'
Deployment/acid-demo-pooler-repl:
  spec:
    template:
      metadata:
        annotations:
          a: '1'
          b: '2'
