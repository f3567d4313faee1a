StatefulSet/acid-demo:
  spec:
    template:
      spec:
        containers:
          postgres:
            resources:
              requests:
                hugepages-2Mi: '134217728'
                cpu: 1/20
                memory: '786432000'
              limits:
                hugepages-2Mi: '134217728'
                hugepages-1Gi: '1073741824'
                memory: '786432000'
