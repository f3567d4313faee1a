StatefulSet/acid-demo:
  spec:
    template:
      spec:
        containers:
          postgres:
            env:
              AWS_ENDPOINT:
                name: AWS_ENDPOINT
                valueFrom:
                  secretKeyRef:
                    name: shared
                    key: AWS_ENDPOINT
              AWS_SESSION_TOKEN:
                name: AWS_SESSION_TOKEN
                valueFrom:
                  secretKeyRef:
                    name: shared
                    key: AWS_SESSION_TOKEN
              COPY_AZURE_STORAGE_ACCOUNT:
                name: COPY_AZURE_STORAGE_ACCOUNT
                value: account
              COPY_WAL_AZ_CONTAINER:
                name: COPY_WAL_AZ_CONTAINER
                value: far
              COPY_WAL_BUCKET_SCOPE_SUFFIX:
                name: COPY_WAL_BUCKET_SCOPE_SUFFIX
                value: /7b0e4d0e-0d8d-4a46-9a5c-5a4f3f0a1c11
              GOOGLE_APPLICATION_CREDENTIALS:
                name: GOOGLE_APPLICATION_CREDENTIALS
                value: /key.json
              WALG_LIBSODIUM_KEY:
                name: WALG_LIBSODIUM_KEY
                valueFrom:
                  secretKeyRef:
                    name: shared
                    key: WALG_LIBSODIUM_KEY
              WALG_S3_PREFIX:
                name: WALG_S3_PREFIX
                valueFrom:
                  secretKeyRef:
                    name: shared
                    key: WALG_S3_PREFIX
              WAL_BUCKET_SCOPE_PREFIX:
                name: WAL_BUCKET_SCOPE_PREFIX
              WAL_BUCKET_SCOPE_SUFFIX:
                name: WAL_BUCKET_SCOPE_SUFFIX
                value: /7b0e4d0e-0d8d-4a46-9a5c-5a4f3f0a1c11
              WAL_GS_BUCKET:
                name: WAL_GS_BUCKET
                value: all
