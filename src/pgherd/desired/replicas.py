"""How many members a cluster has (spec objects 4.11)."""

from __future__ import annotations

from pgherd.desired.context import Context


def replica_count(ctx: Context) -> int:
    """Return the requested count, clamped to the configured bounds. The minimum wins when the bounds contradict.

    A hibernated cluster has no members, regardless of the bounds.
    """
    if ctx.postgresql.spec.hibernated:
        return 0
    count: int = ctx.postgresql.spec.number_of_instances
    config = ctx.config
    if ctx.exempt(config.ignore_instance_limits_annotation_key) or (ctx.is_standby and count == 1):
        return count
    if 0 <= config.max_instances < count:
        count = config.max_instances
    if config.min_instances >= 0:
        count = max(count, config.min_instances)
    return count
