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
