StatefulSet/acid-demo:
  spec:
    template:
      spec:
        priorityClassName: low
