# Each night, a CronJob refreshes acid-staging, a writable copy of the cluster of application.yaml.
apiVersion: batch/v1
kind: CronJob
metadata:
  name: shop-staging
spec:
  schedule: "0 3 * * *"
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 2
      activeDeadlineSeconds: 14400 # longer than a restore takes
      template:
        spec:
          restartPolicy: Never
          serviceAccountName: shop-staging
          securityContext:
            runAsNonRoot: true
            seccompProfile: {type: RuntimeDefault}
          containers:
            - name: refresh
              image: ghcr.io/pgherd/operator:0.5.0
              # After a week without a refresh, the copy is deleted with its Secrets.
              args: [clone, acid-shop, --as, acid-staging, --refresh, --ttl, 168h]
              securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: shop-staging
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: shop-staging
rules:
  - {apiGroups: [acid.zalan.do], resources: [postgresqls], resourceNames: [acid-shop], verbs: [get]}
  - {apiGroups: [acid.zalan.do], resources: [postgresqls], resourceNames: [acid-staging], verbs: [get, create, patch]}
  - {apiGroups: [apps], resources: [statefulsets], resourceNames: [acid-shop, acid-staging], verbs: [get]}
  - {apiGroups: [""], resources: [services], resourceNames: [acid-staging], verbs: [get]}
  - {apiGroups: [""], resources: [pods], resourceNames: [acid-staging-0], verbs: [get]}
  - {apiGroups: [""], resources: [pods], verbs: [list]}
  # The command reads the archive through the source's pods. This gives a superuser's access. List all members.
  - apiGroups: [""]
    resources: [pods/exec]
    resourceNames: [acid-shop-0, acid-shop-1, acid-staging-0]
    verbs: [get, create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: shop-staging
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: shop-staging}
subjects: [{kind: ServiceAccount, name: shop-staging}]
