StatefulSet/acid-demo:
  spec:
    template:
      spec:
        containers:
          postgres:
            env:
              STANDBY_AWS_ROLE_ARN:
                name: STANDBY_AWS_ROLE_ARN
                value: arn:aws:iam::1:role/pg
              STANDBY_AWS_WEB_IDENTITY_TOKEN_FILE:
                name: STANDBY_AWS_WEB_IDENTITY_TOKEN_FILE
                value: /var/run/secrets/eks.amazonaws.com/serviceaccount/token
              STANDBY_METHOD:
                name: STANDBY_METHOD
                value: STANDBY_WITH_WALE
              STANDBY_WALE_GS_PREFIX:
                name: STANDBY_WALE_GS_PREFIX
                value: gs://b/x
              STANDBY_WAL_BUCKET_SCOPE_PREFIX:
                name: STANDBY_WAL_BUCKET_SCOPE_PREFIX
