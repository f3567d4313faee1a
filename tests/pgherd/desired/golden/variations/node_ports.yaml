Service/acid-demo:
  spec:
    externalTrafficPolicy: Cluster
    type: NodePort
Service/acid-demo-repl:
  spec:
    externalTrafficPolicy: Cluster
    type: NodePort
Service/acid-demo-pooler:
  spec:
    externalTrafficPolicy: Cluster
    type: NodePort
Service/acid-demo-pooler-repl:
  spec:
    externalTrafficPolicy: Cluster
    type: NodePort
