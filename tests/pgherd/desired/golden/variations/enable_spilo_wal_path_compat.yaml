StatefulSet/acid-demo:
  spec:
    template:
      spec:
        containers:
          postgres:
            env:
              ENABLE_WAL_PATH_COMPAT:
                name: ENABLE_WAL_PATH_COMPAT
                value: 'true'
