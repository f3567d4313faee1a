StatefulSet/acid-demo:
  spec:
    template:
      spec:
        containers:
          postgres:
            volumeMounts:
              /var/run/postgresql:
                name: postgresql-run
                mountPath: /var/run/postgresql
          exporter:
            volumeMounts:
              /var/run/postgresql:
                name: postgresql-run
                mountPath: /var/run/postgresql
        volumes:
          order:
          - dshm
          - postgresql-run
          postgresql-run:
            name: postgresql-run
            emptyDir:
              medium: Memory
