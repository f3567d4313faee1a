StatefulSet/acid-demo:
  spec:
    template:
      spec:
        containers:
          postgres:
            env:
              CLONE_BACKUP:
                name: CLONE_BACKUP
                value: base_000000010000000000000002
              CLONE_METHOD:
                name: CLONE_METHOD
                value: CLONE_WITH_WALE
              CLONE_SCOPE:
                name: CLONE_SCOPE
                value: old
              CLONE_TARGET_TIME:
                name: CLONE_TARGET_TIME
              CLONE_WAL_BUCKET_SCOPE_PREFIX:
                name: CLONE_WAL_BUCKET_SCOPE_PREFIX
              CLONE_WAL_BUCKET_SCOPE_SUFFIX:
                name: CLONE_WAL_BUCKET_SCOPE_SUFFIX
