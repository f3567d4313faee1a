StatefulSet/acid-demo:
  spec:
    replicas: 1
    template:
      spec:
        containers:
          postgres:
            env:
              STANDBY_HOST:
                name: STANDBY_HOST
                value: far
              STANDBY_PORT:
                name: STANDBY_PORT
                value: '5433'
              STANDBY_PRIMARY_SLOT_NAME:
                name: STANDBY_PRIMARY_SLOT_NAME
                value: slot
