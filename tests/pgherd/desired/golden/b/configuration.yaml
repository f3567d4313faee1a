wal_s3_bucket: acme-wal
kube_iam_role: acme-pg
enable_owner_references: true
enable_last_copy_deletion: true
inherited_labels: [environment]
inherited_annotations: [owned-by]
downscaler_annotations: ["^downscaler/"]
custom_pod_annotations: {policy.acme.io/egress: s3}
enable_pod_antiaffinity: true
spilo_fsgroup: 103
pod_environment_configmap: platform/pg-env
pod_environment_secret: pg-env-secret
logical_backup_s3_bucket: acme-dumps
logical_backup_s3_sse: AES256
logical_backup_s3_region: eu-central-1
