# C.4
apiVersion: v1
kind: Service
metadata:
  name: acid-dr-repl
  namespace: dr
  labels: {application: spilo, cluster-name: acid-dr, team: acid, spilo-role: replica}
spec:
  type: ClusterIP
  selector: {application: spilo, cluster-name: acid-dr, spilo-role: replica}
  ports:
  - {name: postgresql, port: 5432, targetPort: 5432}
