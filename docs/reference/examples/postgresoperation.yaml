apiVersion: pgherd.io/v1alpha1
kind: PostgresOperation
metadata:
  name: acid-example
spec:
  # Name of the `postgresql` resource, in the same namespace.
  cluster: "acid-source"
  # Action to perform. `Switchover`: A replica becomes the primary without data loss. `Failover`: A
  # member is promoted when there is no leader. `Restart`: PostgreSQL restarts, replicas first.
  # `Reload`: The servers read their configuration again. `Rebuild`: One member's data is discarded
  # and copied again. `Pause`: Automatic failover is disabled until you resume. `Resume`: Automatic
  # failover is enabled again. `Upgrade`: The operator creates it when `spec.postgresql.version` is
  # raised. Create a logical one yourself, before that. `Revert`: The cluster rolls back to the
  # previous data, from before an upgrade or restore. `Confirm`: The previous data is deleted.
  # `Rotate`: Passwords change now. Applications must read the new password from the Secret. `Backup`:
  # A member takes a full base backup, which only adds disk load. `Promote`: A standby cluster accepts
  # writes, even if its source may still accept writes, or is unreachable. `Demote`: The cluster
  # follows `spec.standby`, even if that source may lack some of its commits, or is unreachable.
  # `Move`: Each member gets a new volume with the class and size in the manifest. `Restore`:
  # Point-in-time recovery in place. `Migrate`: `pgherd migrate` creates it. While the migration runs,
  # the operator restarts nothing. `Import`: The operator creates it for `spec.import`. `Export`: The
  # operator creates it for `spec.export`.
  action: "Export"
  # Arguments of the action. `Switchover`: `to` (the new leader, by default the best candidate).
  # `Failover`: `to` (required: the new leader), `maxLag` (fail if another member has reported more
  # than this many bytes beyond it). `Restart`: `member` (the member, by default all). `Reload`:
  # `member` (the member, by default all). `Rebuild`: `member` (required: the replica to
  # reinitialize). `Upgrade`: `to` (required: the new major version), `from` (the previous major
  # version, for information), `strategy` (`logical` replicates to the new version before switching),
  # `wayBack` (`false` keeps no previous data for a rollback), `check` (`true` only runs the checks).
  # `Revert`: `lossless` (`true` fails instead of losing a write or a change of the schema), `undo`
  # (the changes of the schema that it may lose nevertheless: the id that `--back` prints, or `any`),
  # `identifier` (fail unless the previous data has this system identifier). `Confirm`: `identifier`
  # (delete only the data with these system identifiers, separated by commas), `diverged` (delete only
  # this copy of diverged commits, which the condition Recovered names), `expired` (set by the
  # operator when the rollback period is over). `Rotate`: `role` (the role, by default all that have
  # rotation enabled). `Backup`: `keep` (`true` exempts the backup from the retention). `Restore`:
  # `at` (required: the point in time, such as `2026-12-31T14:05:00Z`, or `latest`), `backup` (the
  # backup to start from), `check` (`true` only runs the checks). `Migrate`: `database` (required: the
  # database that is migrated), `tool` (the name of the migration's program), `file` (the name of the
  # migration's SQL file), `author` (the user who started the migration, as stated by the command
  # line). `Import`: `id` (set by the operator), `secretName` (set by the operator). `Export`: `id`
  # (set by the operator), `secretName` (set by the operator).
  arguments: {"example": "example"}
  # The operation waits until `metadata.generation` of the `postgresql` resource has reached this
  # number. If absent, it uses the newest manifest.
  manifestGeneration: 1
  # `metadata.uid` of the `postgresql` resource. The operation never starts on another resource of
  # that name.
  manifestUid: "example"
  # If `false`, the operation waits until this is set to `true`. If absent, no approval is needed.
  approved: true
  # The operation fails unless it starts within this many seconds of its creation. If absent, it waits
  # forever.
  startingDeadlineSeconds: 1
