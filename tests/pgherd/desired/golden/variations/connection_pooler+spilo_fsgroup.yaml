StatefulSet/acid-demo:
  spec:
    template:
      spec:
        securityContext:
          fsGroup: 103
Deployment/acid-demo-pooler:
  spec:
    template:
      spec:
        securityContext:
          fsGroup: 103
Deployment/acid-demo-pooler-repl:
  spec:
    template:
      spec:
        securityContext:
          fsGroup: 103
