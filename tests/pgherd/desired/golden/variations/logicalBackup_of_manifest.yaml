CronJob/logical-backup-acid-demo:
  spec:
    schedule: 1 2 * * *
    jobTemplate:
      spec:
        template:
          spec:
            containers:
              logical-backup:
                env:
                  LOGICAL_BACKUP_S3_RETENTION_TIME:
                    value: 3 days
