StatefulSet/acid-demo:
  spec:
    template:
      spec:
        containers:
          postgres:
            securityContext:
              capabilities:
                add:
                - SYS_NICE
        securityContext:
          runAsUser: 101
CronJob/logical-backup-acid-demo:
  spec:
    jobTemplate:
      spec:
        template:
          spec:
            securityContext:
              runAsUser: 101
