Deployment/acid-demo-pooler:
  spec:
    template:
      spec:
        containers:
          connection-pooler:
            terminationMessagePolicy: FallbackToLogsOnError
            env:
              CONNECTION_POOLER_EXTRA_IGNORE_STARTUP_PARAMETERS:
                value: extra_float_digits,jit
Deployment/acid-demo-pooler-repl:
  spec:
    template:
      spec:
        containers:
          connection-pooler:
            terminationMessagePolicy: FallbackToLogsOnError
            env:
              CONNECTION_POOLER_EXTRA_IGNORE_STARTUP_PARAMETERS:
                value: extra_float_digits,jit
