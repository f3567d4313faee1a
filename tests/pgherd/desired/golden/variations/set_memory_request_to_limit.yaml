StatefulSet/acid-demo:
  spec:
    template:
      spec:
        containers:
          postgres:
            resources:
              requests:
                memory: '524288000'
