Service/acid-demo-repl:
  spec:
    selector:
      pgherd.io/reads: serving
      spilo-role: (gone)
Deployment/acid-demo-pooler-repl:
  spec:
    template:
      spec:
        containers:
          connection-pooler:
            env:
              CONNECTION_POOLER_EXTRA_SERVER_LIFETIME:
                name: CONNECTION_POOLER_EXTRA_SERVER_LIFETIME
                value: '15'
