StatefulSet/acid-demo:
  spec:
    template:
      spec:
        containers:
          postgres:
            livenessProbe:
              exec:
                command:
                - 'true'
