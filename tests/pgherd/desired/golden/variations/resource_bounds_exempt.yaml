StatefulSet/acid-demo:
  spec:
    template:
      spec:
        containers:
          postgres:
            resources:
              limits:
                cpu: 1/5
                memory: '209715200'
