Secret/fes-user.acid-demo.credentials.postgresql.acid.zalan.do:
  apiVersion: v1
  kind: Secret
  metadata:
    name: fes-user.acid-demo.credentials.postgresql.acid.zalan.do
    namespace: pg-demo
    labels:
      application: spilo
      cluster-name: acid-demo
      team: acid
  type: Opaque
  stringData:
    username: fes_user
    password: <64 random alphanumerics>
FabricEventStream/acid-demo-psgm9:
  apiVersion: zalando.org/v1
  kind: FabricEventStream
  metadata:
    name: acid-demo-psgm9
    namespace: pg-demo
    labels:
      application: spilo
      cluster-name: acid-demo
      team: acid
  spec:
    applicationId: my-app
    eventStreams:
    - flow:
        type: PostgresWalToGenericNakadiEvent
      recovery:
        type: None
      sink:
        type: Nakadi
        eventType: order-event
      source:
        type: PostgresLogicalReplication
        schema: public
        table:
          name: orders
        jdbcConnection:
          jdbcUrl: jdbc:postgresql://acid-demo.pg-demo/shop?user=fes_user&ssl=true&sslmode=require
          slotName: fes_shop_my_app
          pluginType: pgoutput
          databaseAuthentication:
            type: DatabaseAuthenticationSecret
            name: fes-user.acid-demo.credentials.postgresql.acid.zalan.do
            userKey: username
            passwordKey: password
