apiVersion: v1
kind: Service
metadata:
  name: acid-demo
  namespace: pg-demo
  uid: uid-of-Service-acid-demo
  resourceVersion: '7'
  creationTimestamp: '2026-03-02T11:00:00Z'
  labels:
    application: spilo
    cluster-name: acid-demo
    spilo-role: master
    team: acid
  managedFields:
  - manager: postgres-operator
    operation: Update
    apiVersion: v1
    time: '2026-03-02T11:00:00Z'
    fieldsType: FieldsV1
    fieldsV1:
      f:metadata: {}
      f:spec: {}
spec:
  ports:
  - name: postgresql
    protocol: TCP
    port: 5432
    targetPort: 5432
  selector:
    application: spilo
    cluster-name: acid-demo
    spilo-role: master
  clusterIP: 10.96.251.211
  clusterIPs:
  - 10.96.251.211
  type: ClusterIP
  sessionAffinity: None
  ipFamilies:
  - IPv4
  ipFamilyPolicy: SingleStack
  internalTrafficPolicy: Cluster
