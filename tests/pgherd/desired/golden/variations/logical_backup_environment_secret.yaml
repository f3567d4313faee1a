CronJob/logical-backup-acid-demo:
  spec:
    jobTemplate:
      spec:
        template:
          spec:
            containers:
              logical-backup:
                env:
                  A:
                    name: A
                    valueFrom:
                      secretKeyRef:
                        name: dump-env
                        key: A
                  B:
                    name: B
                    valueFrom:
                      secretKeyRef:
                        name: dump-env
                        key: B
                  PGPORT:
                    valueFrom:
                      secretKeyRef:
                        name: dump-env
                        key: PGPORT
                    value: (gone)
