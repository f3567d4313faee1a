StatefulSet/acid-demo:
  spec:
    template:
      spec:
        serviceAccountName: other-account
