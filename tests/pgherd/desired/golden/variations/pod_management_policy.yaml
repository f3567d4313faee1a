StatefulSet/acid-demo:
  spec:
    podManagementPolicy: Parallel
