StatefulSet/acid-demo:
  spec:
    template:
      spec:
        containers:
          postgres:
            envFrom:
            - secretRef:
                name: more
            env:
              EMPTY:
                name: EMPTY
              MINE:
                name: MINE
                value: $(SCOPE)
              REF:
                name: REF
                valueFrom:
                  fieldRef:
                    fieldPath: metadata.name
