StatefulSet/acid-demo:
  spec:
    template:
      spec:
        containers:
          postgres:
            env:
              AZURE_STORAGE_ACCOUNT:
                name: AZURE_STORAGE_ACCOUNT
                value: az
              GOOGLE_APPLICATION_CREDENTIALS:
                name: GOOGLE_APPLICATION_CREDENTIALS
                value: /c.json
              LOG_BUCKET_SCOPE_PREFIX:
                name: LOG_BUCKET_SCOPE_PREFIX
              LOG_BUCKET_SCOPE_SUFFIX:
                name: LOG_BUCKET_SCOPE_SUFFIX
                value: /7b0e4d0e-0d8d-4a46-9a5c-5a4f3f0a1c11
              LOG_S3_BUCKET:
                name: LOG_S3_BUCKET
                value: l
              WAL_BUCKET_SCOPE_PREFIX:
                name: WAL_BUCKET_SCOPE_PREFIX
              WAL_BUCKET_SCOPE_SUFFIX:
                name: WAL_BUCKET_SCOPE_SUFFIX
                value: /7b0e4d0e-0d8d-4a46-9a5c-5a4f3f0a1c11
              WAL_GS_BUCKET:
                name: WAL_GS_BUCKET
                value: gs
              WAL_S3_BUCKET:
                name: WAL_S3_BUCKET
                value: s3
