CronJob/logical-backup-acid-demo:
  spec:
    jobTemplate:
      spec:
        template:
          spec:
            containers:
              logical-backup:
                env:
                  LOGICAL_BACKUP_GOOGLE_APPLICATION_CREDENTIALS:
                    name: LOGICAL_BACKUP_GOOGLE_APPLICATION_CREDENTIALS
                    value: /c.json
                  LOGICAL_BACKUP_PROVIDER:
                    value: gcs
                  LOGICAL_BACKUP_S3_ENDPOINT: (gone)
                  LOGICAL_BACKUP_S3_REGION: (gone)
                  LOGICAL_BACKUP_S3_RETENTION_TIME: (gone)
                  LOGICAL_BACKUP_S3_SSE: (gone)
