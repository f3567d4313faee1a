StatefulSet/acid-demo:
  spec:
    template:
      spec:
        securityContext:
          runAsUser: 0
