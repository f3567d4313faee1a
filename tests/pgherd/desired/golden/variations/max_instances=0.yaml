StatefulSet/acid-demo:
  spec:
    replicas: 0
