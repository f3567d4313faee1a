StatefulSet/acid-demo:
  spec:
    template:
      spec:
        containers:
          postgres:
            volumeMounts:
              /home/postgres/pgdata:
                subPathExpr: $(POD_NAME)
          exporter:
            volumeMounts:
              /home/postgres/pgdata:
                subPathExpr: $(POD_NAME)
