StatefulSet/acid-demo:
  spec:
    template:
      spec:
        containers:
          postgres:
            env:
              PGVERSION: (gone)
              SPILO_CONFIGURATION:
                value:
                  postgresql:
                    bin_dir: /usr/lib/postgresql/18/bin
