# A Job that migrates the database of application.yaml, while pgherd limits how long clients wait for it.
apiVersion: batch/v1
kind: Job
metadata:
  name: shop-migration
spec:
  backoffLimit: 0 # pgherd retries what is safe to retry
  template:
    spec:
      restartPolicy: Never
      serviceAccountName: shop-migration
      securityContext:
        runAsNonRoot: true
        seccompProfile: {type: RuntimeDefault}
      volumes:
        - {name: pgherd, emptyDir: {}}
      initContainers:
        - name: guard
          image: ghcr.io/pgherd/operator:0.5.0
          args: [migrate, acid-shop, --dbname, shop, --serve, /pgherd]
          restartPolicy: Always # a sidecar: it runs beside the later containers
          startupProbe:
            exec: {command: [test, -e, /pgherd/run]}
            periodSeconds: 1
            failureThreshold: 120
          volumeMounts: [{name: pgherd, mountPath: /pgherd}]
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
      containers:
        - name: migration
          image: ghcr.io/pgherd/pooler:0.5.0 # it has psql; use your application's image
          command: [sh, /pgherd/run, psql, "-1", -v, ON_ERROR_STOP=1, -c, ALTER TABLE orders ADD note text]
          volumeMounts: [{name: pgherd, mountPath: /pgherd}]
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: shop-migration
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: shop-migration
rules:
  - {apiGroups: [acid.zalan.do], resources: [postgresqls], resourceNames: [acid-shop], verbs: [get]}
  - {apiGroups: [apps], resources: [statefulsets], resourceNames: [acid-shop], verbs: [get]}
  - {apiGroups: [pgherd.io], resources: [postgresoperations], verbs: [create, get, delete]}
  - {apiGroups: [""], resources: [pods], verbs: [list]}
  # This gives a superuser's access to the cluster. List all its members.
  - apiGroups: [""]
    resources: [pods/exec, pods/portforward]
    resourceNames: [acid-shop-0, acid-shop-1]
    verbs: [get, create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: shop-migration
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: shop-migration}
subjects: [{kind: ServiceAccount, name: shop-migration}]
