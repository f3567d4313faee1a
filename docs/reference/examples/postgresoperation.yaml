apiVersion: pgherd.io/v1alpha1
kind: PostgresOperation
metadata:
  name: acid-example
spec:
  # Name of the `postgresql` resource, in the same namespace.
  cluster: "acid-source"
  # Action to perform. `Switchover` makes a replica the primary. `Failover` promotes a member when
  # there is no leader. `Restart` and `Reload` apply to PostgreSQL on one member or all. `Rebuild`
  # reinitializes a replica. `Pause` and `Resume` turn Patroni's maintenance mode on and off.
  # `Upgrade` is created by the operator when `spec.postgresql.version` is raised. `Restore` performs
  # point-in-time recovery in place. `Revert` returns to the data kept from before an upgrade or
  # restore, and `Confirm` deletes that data. `Rotate` changes the password of one role, or of all
  # roles with rotation. `Backup` takes a full base backup. `Promote` and `Demote` force a cluster to
  # accept writes or to follow `spec.standby`, even if the check of its source fails or the source is
  # unreachable. `Move` gives each member a new volume with the class and size in the manifest. The
  # operator creates `Import` and `Export` for `spec.import` and `spec.export`.
  action: "Export"
  # `to`: the new leader (`Switchover`, `Failover`). `member`: the target member (`Rebuild`; `Restart`
  # and `Reload` default to all). `role`: the role that gets a new password (`Rotate`). For `Upgrade`:
  # `to` is the version, `strategy` = `logical` replicates to the new version before switching,
  # `check` = `true` only runs the checks, and `wayBack` = `false` keeps no previous data for a
  # rollback. For `Restore`: `at` is the point in time, such as `2026-12-31T14:05:00Z`, and `check`
  # works as for `Upgrade`.
  arguments: {"example": "example"}
  # If `false`, the operation waits until this is set to `true`. If absent, no approval is needed.
  approved: true
  # The operation fails unless it starts within this many seconds of its creation. If absent, it waits
  # forever.
  startingDeadlineSeconds: 1
