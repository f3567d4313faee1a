StatefulSet/acid-demo:
  spec:
    template:
      metadata:
        annotations:
          iam.amazonaws.com/role: iam
CronJob/logical-backup-acid-demo:
  spec:
    jobTemplate:
      spec:
        template:
          metadata:
            annotations:
              iam.amazonaws.com/role: iam
