StatefulSet/acid-demo:
  spec:
    template:
      spec:
        containers:
          postgres:
            env:
              CLONE_METHOD:
                name: CLONE_METHOD
                value: CLONE_WITH_WALE
              CLONE_SCOPE:
                name: CLONE_SCOPE
                value: old
              CLONE_TARGET_TIME:
                name: CLONE_TARGET_TIME
                value: '2025-03-01T10:00:00+00:00'
              CLONE_WAL_BUCKET_SCOPE_PREFIX:
                name: CLONE_WAL_BUCKET_SCOPE_PREFIX
              CLONE_WAL_BUCKET_SCOPE_SUFFIX:
                name: CLONE_WAL_BUCKET_SCOPE_SUFFIX
                value: /efd12e58-5786-11e8-b5a7-06148230260c
              CLONE_WAL_S3_BUCKET:
                name: CLONE_WAL_S3_BUCKET
                value: bucket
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
                value: bucket
