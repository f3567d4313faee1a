StatefulSet/acid-demo:
  spec:
    template:
      spec:
        containers:
          postgres:
            resources:
              requests:
                cpu: '1'
                memory: '1073741824'
              limits: (gone)
