Service/acid-demo:
  spec:
    externalTrafficPolicy: Cluster
    type: NodePort
    ports:
      postgresql:
        nodePort: 30001
Service/acid-demo-repl:
  spec:
    externalTrafficPolicy: Cluster
    type: NodePort
    ports:
      postgresql:
        nodePort: 30002
Service/acid-demo-pooler:
  spec:
    externalTrafficPolicy: Cluster
    type: NodePort
    ports:
      acid-demo-pooler:
        nodePort: 30003
Service/acid-demo-pooler-repl:
  spec:
    externalTrafficPolicy: Cluster
    type: NodePort
    ports:
      acid-demo-pooler-repl:
        nodePort: 30004
