StatefulSet/acid-demo:
  spec:
    template:
      spec:
        containers:
          postgres:
            readinessProbe:
              httpGet:
                path: /readiness
                port: 8008
              initialDelaySeconds: 6
              timeoutSeconds: 5
