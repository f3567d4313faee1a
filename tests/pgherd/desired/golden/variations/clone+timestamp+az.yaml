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
              CLONE_AZURE_STORAGE_ACCOUNT:
                name: CLONE_AZURE_STORAGE_ACCOUNT
                value: az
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
                value: /00000000-0000-0000-0000-000000000000
              WAL_BUCKET_SCOPE_PREFIX:
                name: WAL_BUCKET_SCOPE_PREFIX
              WAL_BUCKET_SCOPE_SUFFIX:
                name: WAL_BUCKET_SCOPE_SUFFIX
                value: /7b0e4d0e-0d8d-4a46-9a5c-5a4f3f0a1c11
