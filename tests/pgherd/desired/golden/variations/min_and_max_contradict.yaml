StatefulSet/acid-demo:
  spec:
    replicas: 4
