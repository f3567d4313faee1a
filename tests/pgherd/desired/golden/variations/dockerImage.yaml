StatefulSet/acid-demo:
  spec:
    template:
      spec:
        containers:
          postgres:
            image: spilo:mine
