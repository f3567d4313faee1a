StatefulSet/acid-demo:
  spec:
    template:
      spec:
        containers:
          postgres:
            env:
              CLONE_AWS_ACCESS_KEY_ID:
                name: CLONE_AWS_ACCESS_KEY_ID
                value: id
              CLONE_AWS_ENDPOINT:
                name: CLONE_AWS_ENDPOINT
                value: https://s3
              CLONE_AWS_ROLE_ARN:
                name: CLONE_AWS_ROLE_ARN
                value: arn:aws:iam::1:role/pg
              CLONE_AWS_S3_FORCE_PATH_STYLE:
                name: CLONE_AWS_S3_FORCE_PATH_STYLE
                value: '0'
              CLONE_AWS_SECRET_ACCESS_KEY:
                name: CLONE_AWS_SECRET_ACCESS_KEY
                value: key
              CLONE_AWS_WEB_IDENTITY_TOKEN_FILE:
                name: CLONE_AWS_WEB_IDENTITY_TOKEN_FILE
                value: /var/run/secrets/eks.amazonaws.com/serviceaccount/token
              CLONE_METHOD:
                name: CLONE_METHOD
                value: CLONE_WITH_WALE
              CLONE_SCOPE:
                name: CLONE_SCOPE
                value: old
              CLONE_TARGET_TIME:
                name: CLONE_TARGET_TIME
                value: '2025-03-01T10:00:00+00:00'
              CLONE_WALE_S3_ENDPOINT:
                name: CLONE_WALE_S3_ENDPOINT
                value: https://s3
              CLONE_WALE_S3_PREFIX:
                name: CLONE_WALE_S3_PREFIX
                value: s3://b/$$(SCOPE)
              CLONE_WAL_BUCKET_SCOPE_PREFIX:
                name: CLONE_WAL_BUCKET_SCOPE_PREFIX
              WAL_BUCKET_SCOPE_PREFIX:
                name: WAL_BUCKET_SCOPE_PREFIX
              WAL_BUCKET_SCOPE_SUFFIX:
                name: WAL_BUCKET_SCOPE_SUFFIX
                value: /7b0e4d0e-0d8d-4a46-9a5c-5a4f3f0a1c11
              WAL_S3_BUCKET:
                name: WAL_S3_BUCKET
                value: bucket
