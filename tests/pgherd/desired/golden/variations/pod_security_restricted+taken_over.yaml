Service/acid-demo:
  metadata:
    annotations:
      pgherd.io/taken-over: '{}'
StatefulSet/acid-demo:
  metadata:
    annotations:
      pgherd.io/taken-over: '{}'
