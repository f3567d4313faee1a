CronJob/logical-backup-acid-demo:
  spec:
    jobTemplate:
      spec:
        template:
          spec:
            containers:
              logical-backup:
                env:
                  LOGICAL_BACKUP_FORMAT:
                    name: LOGICAL_BACKUP_FORMAT
                    value: databases
