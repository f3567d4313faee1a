StatefulSet/acid-demo:
  spec:
    template:
      spec:
        containers:
          postgres:
            env:
              AWS_ACCESS_KEY_ID:
                name: AWS_ACCESS_KEY_ID
                valueFrom:
                  secretKeyRef:
                    name: keys
                    key: AWS_ACCESS_KEY_ID
              AWS_ENDPOINT:
                name: AWS_ENDPOINT
                value: https://minio:9000
              AWS_REGION:
                name: AWS_REGION
                value: eu
              AWS_SECRET_ACCESS_KEY:
                name: AWS_SECRET_ACCESS_KEY
                valueFrom:
                  secretKeyRef:
                    name: keys
                    key: AWS_SECRET_ACCESS_KEY
              AWS_SESSION_TOKEN:
                name: AWS_SESSION_TOKEN
                valueFrom:
                  secretKeyRef:
                    name: keys
                    key: AWS_SESSION_TOKEN
                    optional: true
              BACKUP_NUM_TO_RETAIN:
                name: BACKUP_NUM_TO_RETAIN
                value: '14'
              BACKUP_SCHEDULE:
                name: BACKUP_SCHEDULE
                value: 30 2 * * *
              PGARCHIVE_EXPIRE_EARLIER_VERSIONS:
                name: PGARCHIVE_EXPIRE_EARLIER_VERSIONS
                value: 'true'
              PGHERD_RECOVER:
                name: PGHERD_RECOVER
                value: 'true'
              WAL_BUCKET_SCOPE_PREFIX:
                name: WAL_BUCKET_SCOPE_PREFIX
              WAL_BUCKET_SCOPE_SUFFIX:
                name: WAL_BUCKET_SCOPE_SUFFIX
                value: /7b0e4d0e-0d8d-4a46-9a5c-5a4f3f0a1c11
              WAL_S3_BUCKET:
                name: WAL_S3_BUCKET
                value: team/path
