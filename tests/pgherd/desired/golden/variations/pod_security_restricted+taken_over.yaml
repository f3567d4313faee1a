Service/acid-demo:
  metadata:
    annotations:
      pgherd.io/taken-over: 'true'
StatefulSet/acid-demo:
  metadata:
    annotations:
      pgherd.io/taken-over: 'true'
