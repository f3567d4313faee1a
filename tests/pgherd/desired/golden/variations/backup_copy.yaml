StatefulSet/acid-demo:
  spec:
    template:
      spec:
        containers:
          postgres:
            env:
              COPY_AWS_ACCESS_KEY_ID:
                name: COPY_AWS_ACCESS_KEY_ID
                valueFrom:
                  secretKeyRef:
                    name: far
                    key: AWS_ACCESS_KEY_ID
              COPY_AWS_ENDPOINT:
                name: COPY_AWS_ENDPOINT
                value: https://minio:9000
              COPY_AWS_REGION:
                name: COPY_AWS_REGION
                value: eu
              COPY_AWS_SECRET_ACCESS_KEY:
                name: COPY_AWS_SECRET_ACCESS_KEY
                valueFrom:
                  secretKeyRef:
                    name: far
                    key: AWS_SECRET_ACCESS_KEY
              COPY_AWS_SESSION_TOKEN:
                name: COPY_AWS_SESSION_TOKEN
                valueFrom:
                  secretKeyRef:
                    name: far
                    key: AWS_SESSION_TOKEN
                    optional: true
              COPY_BACKUP_NUM_TO_RETAIN:
                name: COPY_BACKUP_NUM_TO_RETAIN
                value: '30'
              COPY_WAL_BUCKET_SCOPE_SUFFIX:
                name: COPY_WAL_BUCKET_SCOPE_SUFFIX
                value: /7b0e4d0e-0d8d-4a46-9a5c-5a4f3f0a1c11
              COPY_WAL_S3_BUCKET:
                name: COPY_WAL_S3_BUCKET
                value: far
