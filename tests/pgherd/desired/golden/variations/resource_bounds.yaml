StatefulSet/acid-demo:
  spec:
    template:
      spec:
        containers:
          postgres:
            resources:
              requests:
                cpu: 1/2
                memory: '1073741824'
              limits:
                cpu: '2'
                memory: '2147483648'
