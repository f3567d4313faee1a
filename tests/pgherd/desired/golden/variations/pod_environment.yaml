StatefulSet/acid-demo:
  spec:
    template:
      spec:
        containers:
          postgres:
            env:
              A:
                name: A
                value: manifest
              B:
                name: B
                valueFrom:
                  secretKeyRef:
                    name: env-secret
                    key: B
              C:
                name: C
                value: s3://$(SCOPE)/x
              WAL_BUCKET_SCOPE_PREFIX:
                name: WAL_BUCKET_SCOPE_PREFIX
              WAL_BUCKET_SCOPE_SUFFIX:
                name: WAL_BUCKET_SCOPE_SUFFIX
                value: /7b0e4d0e-0d8d-4a46-9a5c-5a4f3f0a1c11
              wal_s3_bucket:
                name: wal_s3_bucket
                valueFrom:
                  secretKeyRef:
                    name: env-secret
                    key: wal_s3_bucket
