StatefulSet/acid-demo:
  spec:
    template:
      spec:
        containers:
          postgres:
            env:
              PGHERD_SCHEDULED_JOBS:
                name: PGHERD_SCHEDULED_JOBS
                value: 'true'
