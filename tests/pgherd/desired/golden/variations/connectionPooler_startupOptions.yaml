Deployment/acid-demo-pooler:
  spec:
    template:
      spec:
        containers:
          connection-pooler:
            env:
              CONNECTION_POOLER_EXTRA_IGNORE_STARTUP_PARAMETERS: (gone)
Deployment/acid-demo-pooler-repl:
  spec:
    template:
      spec:
        containers:
          connection-pooler:
            env:
              CONNECTION_POOLER_EXTRA_IGNORE_STARTUP_PARAMETERS: (gone)
