StatefulSet/acid-demo:
  spec:
    template:
      spec:
        containers:
          postgres:
            securityContext:
              privileged: true
