# C.3  no selector in endpoints mode
apiVersion: v1
kind: Service
metadata:
  name: acid-dr
  namespace: dr
  labels: {application: spilo, cluster-name: acid-dr, team: acid, spilo-role: master}
spec:
  type: ClusterIP
  ports:
  - {name: postgresql, port: 5432, targetPort: 5432}
