StatefulSet/acid-demo:
  spec:
    template:
      spec:
        initContainers:
        - name: first
          image: init:1
          command:
          - 'true'
