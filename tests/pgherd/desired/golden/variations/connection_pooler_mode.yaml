Service/acid-demo:
  metadata:
    annotations:
      pgherd.io/inheritance: '{"defaults":["transaction-pooling"]}'
StatefulSet/acid-demo:
  metadata:
    annotations:
      pgherd.io/inheritance: '{"defaults":["transaction-pooling"]}'
Deployment/acid-demo-pooler:
  spec:
    template:
      spec:
        containers:
          connection-pooler:
            env:
              CONNECTION_POOLER_DEFAULT_SIZE:
                value: '15'
              CONNECTION_POOLER_EXTRA_IGNORE_STARTUP_PARAMETERS: (gone)
              CONNECTION_POOLER_MAX_DB_CONN:
                value: '30'
              CONNECTION_POOLER_MIN_SIZE:
                value: '7'
              CONNECTION_POOLER_RESERVE_SIZE:
                value: '7'
Deployment/acid-demo-pooler-repl:
  spec:
    template:
      spec:
        containers:
          connection-pooler:
            env:
              CONNECTION_POOLER_DEFAULT_SIZE:
                value: '15'
              CONNECTION_POOLER_EXTRA_IGNORE_STARTUP_PARAMETERS: (gone)
              CONNECTION_POOLER_MAX_DB_CONN:
                value: '30'
              CONNECTION_POOLER_MIN_SIZE:
                value: '7'
              CONNECTION_POOLER_RESERVE_SIZE:
                value: '7'
