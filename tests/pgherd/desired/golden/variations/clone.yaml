StatefulSet/acid-demo:
  spec:
    template:
      spec:
        containers:
          postgres:
            env:
              CLONE_HOST:
                name: CLONE_HOST
                value: old
              CLONE_METHOD:
                name: CLONE_METHOD
                value: CLONE_WITH_BASEBACKUP
              CLONE_PASSWORD:
                name: CLONE_PASSWORD
                valueFrom:
                  secretKeyRef:
                    name: standby.old.credentials.postgresql.acid.zalan.do
                    key: password
              CLONE_PORT:
                name: CLONE_PORT
                value: '5432'
              CLONE_SCOPE:
                name: CLONE_SCOPE
                value: old
              CLONE_USER:
                name: CLONE_USER
                value: standby
