StatefulSet/acid-demo:
  spec:
    template:
      spec:
        schedulerName: mine
        priorityClassName: high
