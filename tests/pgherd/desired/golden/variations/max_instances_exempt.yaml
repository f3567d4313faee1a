StatefulSet/acid-demo:
  spec:
    replicas: 5
