Deployment/acid-demo-pooler:
  spec:
    template:
      spec:
        automountServiceAccountToken: true
Deployment/acid-demo-pooler-repl:
  spec:
    template:
      spec:
        automountServiceAccountToken: true
