CronJob/logical-backup-acid-demo:
  spec:
    jobTemplate:
      spec:
        template:
          spec:
            containers:
              logical-backup:
                env:
                  LOGICAL_BACKUP_AZURE_STORAGE_ACCOUNT_KEY:
                    name: LOGICAL_BACKUP_AZURE_STORAGE_ACCOUNT_KEY
                    value: key
                  LOGICAL_BACKUP_AZURE_STORAGE_ACCOUNT_NAME:
                    name: LOGICAL_BACKUP_AZURE_STORAGE_ACCOUNT_NAME
                    value: account
                  LOGICAL_BACKUP_AZURE_STORAGE_CONTAINER:
                    name: LOGICAL_BACKUP_AZURE_STORAGE_CONTAINER
                    value: container
                  LOGICAL_BACKUP_PROVIDER:
                    value: az
                  LOGICAL_BACKUP_S3_ENDPOINT: (gone)
                  LOGICAL_BACKUP_S3_REGION: (gone)
                  LOGICAL_BACKUP_S3_RETENTION_TIME: (gone)
                  LOGICAL_BACKUP_S3_SSE: (gone)
