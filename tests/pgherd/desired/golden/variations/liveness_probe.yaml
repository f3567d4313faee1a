StatefulSet/acid-demo:
  spec:
    template:
      spec:
        containers:
          postgres:
            livenessProbe:
              tcpSocket:
                port: 5432
              periodSeconds: 20
