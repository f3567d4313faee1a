StatefulSet/acid-demo:
  spec:
    template:
      spec:
        securityContext:
          runAsUser: 0
          runAsGroup: 0
          fsGroup: 5
