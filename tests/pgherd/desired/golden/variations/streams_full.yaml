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
    annotations:
      owned-by: me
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
    annotations:
      fes.zalando.org/FES_CPU: '1'
      fes.zalando.org/FES_MEMORY: 1Gi
      owned-by: me
      downscaler/uptime: always
  spec:
    applicationId: my-app
    eventStreams:
    - flow:
        type: PostgresWalToGenericNakadiEvent
        payloadColumn: p
      recovery:
        type: DeadLetter
        sink:
          type: Nakadi
          eventType: r
          maxBatchSize: 10
      sink:
        type: Nakadi
        eventType: e1
        maxBatchSize: 10
      source:
        type: PostgresLogicalReplication
        schema: data
        table:
          name: orders
          idColumn: i
        filter: '[?(@.x > 1)]'
        jdbcConnection:
          jdbcUrl: jdbc:postgresql://acid-demo.pg-demo/shop?user=fes_user&ssl=true&sslmode=require
          slotName: fes_shop_my_app
          pluginType: pgoutput
          databaseAuthentication:
            type: DatabaseAuthenticationSecret
            name: fes-user.acid-demo.credentials.postgresql.acid.zalan.do
            userKey: username
            passwordKey: password
    - flow:
        type: PostgresWalToGenericNakadiEvent
      recovery:
        type: DeadLetter
        sink:
          type: Nakadi
          eventType: e3-dead-letter-queue
          maxBatchSize: 10
      sink:
        type: Nakadi
        eventType: e3
        maxBatchSize: 10
      source:
        type: PostgresLogicalReplication
        schema: public
        table:
          name: default
        jdbcConnection:
          jdbcUrl: jdbc:postgresql://acid-demo.pg-demo/shop?user=fes_user&ssl=true&sslmode=require
          slotName: fes_shop_my_app
          pluginType: pgoutput
          databaseAuthentication:
            type: DatabaseAuthenticationSecret
            name: fes-user.acid-demo.credentials.postgresql.acid.zalan.do
            userKey: username
            passwordKey: password
    - flow:
        type: PostgresWalToGenericNakadiEvent
      recovery:
        type: Ignore
      sink:
        type: Nakadi
        eventType: e2
        maxBatchSize: 10
      source:
        type: PostgresLogicalReplication
        schema: public
        table:
          name: plain
        jdbcConnection:
          jdbcUrl: jdbc:postgresql://acid-demo.pg-demo/shop?user=fes_user&ssl=true&sslmode=require
          slotName: fes_shop_my_app
          pluginType: pgoutput
          databaseAuthentication:
            type: DatabaseAuthenticationSecret
            name: fes-user.acid-demo.credentials.postgresql.acid.zalan.do
            userKey: username
            passwordKey: password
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
          jdbcUrl: jdbc:postgresql://acid-demo.pg-demo/other?user=fes_user&ssl=true&sslmode=require
          slotName: fes_other_my_app
          pluginType: pgoutput
          databaseAuthentication:
            type: DatabaseAuthenticationSecret
            name: fes-user.acid-demo.credentials.postgresql.acid.zalan.do
            userKey: username
            passwordKey: password
FabricEventStream/acid-demo-abc12:
  apiVersion: zalando.org/v1
  kind: FabricEventStream
  metadata:
    name: acid-demo-abc12
    namespace: pg-demo
    labels:
      application: spilo
      cluster-name: acid-demo
      team: acid
    annotations:
      owned-by: me
      downscaler/uptime: always
  spec:
    applicationId: second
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
          slotName: fes_shop_second
          pluginType: pgoutput
          databaseAuthentication:
            type: DatabaseAuthenticationSecret
            name: fes-user.acid-demo.credentials.postgresql.acid.zalan.do
            userKey: username
            passwordKey: password
Service/acid-demo:
  metadata:
    annotations:
      owned-by: me
Service/acid-demo-repl:
  metadata:
    annotations:
      owned-by: me
Secret/postgres.acid-demo.credentials.postgresql.acid.zalan.do:
  metadata:
    annotations:
      owned-by: me
Secret/standby.acid-demo.credentials.postgresql.acid.zalan.do:
  metadata:
    annotations:
      owned-by: me
PodDisruptionBudget/postgres-acid-demo-pdb:
  metadata:
    annotations:
      owned-by: me
PodDisruptionBudget/postgres-acid-demo-critical-op-pdb:
  metadata:
    annotations:
      owned-by: me
StatefulSet/acid-demo:
  metadata:
    annotations:
      owned-by: me
      downscaler/uptime: always
  spec:
    template:
      metadata:
        annotations:
          owned-by: me
    volumeClaimTemplates:
      pgdata:
        metadata:
          annotations:
            owned-by: me
