StatefulSet/acid-demo:
  spec:
    replicas: 1
