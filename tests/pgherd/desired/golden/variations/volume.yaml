StatefulSet/acid-demo:
  spec:
    template:
      spec:
        containers:
          postgres:
            volumeMounts:
              /home/postgres/pgdata:
                subPath: data
    volumeClaimTemplates:
      pgdata:
        spec:
          storageClassName: fast
          selector:
            matchLabels:
              disk: a
          resources:
            requests:
              storage: '1073741824'
