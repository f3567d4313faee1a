StatefulSet/acid-demo:
  spec:
    replicas: 3
