StatefulSet/acid-demo:
  spec:
    template:
      spec:
        containers:
          postgres:
            volumeMounts:
              /dev/shm: (gone)
        volumes: (gone)
