"""The major version passed to pods, and the upgrade target (spec objects 4.4).

Invariant: a cluster's version is that of its data, known only from a running server or the data directory.
``PGVERSION`` sets the version of a new cluster. Once there is data, it changes only after an upgrade, so editing the
manifest recreates no pods (:func:`pgherd.plan.context.build_context`).
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import suppress

from pgherd.api.windows import Window, parse_window
from pgherd.desired.context import Context


def desired_version(ctx: Context) -> str:
    """Return the value of ``PGVERSION``: that of the pods that exist, else what the manifest asks for."""
    return ctx.pod_version or upgrade_target(ctx)


def upgrade_target(ctx: Context) -> str:
    """Return the version that the cluster should eventually run.

    In upgrade mode ``full`` a manifest below the minimum means the target.
    """
    version: str = ctx.postgresql.spec.postgresql.version
    upgrade = ctx.config.major_version_upgrade
    if upgrade.major_version_upgrade_mode == "full" and int(version) < int(upgrade.minimal_major_version):
        return str(upgrade.target_major_version)
    return version


def raised_version(ctx: Context) -> tuple[str, str] | None:
    """Return the server's version and the higher one that is desired; None while none is, or no server answers."""
    target = upgrade_target(ctx)
    if not ctx.server_version or int(target) <= int(ctx.server_version):
        return None
    return ctx.server_version, target


def may_upgrade(ctx: Context) -> bool:
    """True if the configuration lets the operator upgrade clusters of this team (spec lifecycle 6.3)."""
    upgrade = ctx.config.major_version_upgrade
    return upgrade.major_version_upgrade_mode != "off" or ctx.team in upgrade.major_version_upgrade_team_allow_list


def windows(ctx: Context) -> tuple[Window, ...]:
    """Return the maintenance windows that apply: the manifest's, else the configuration's; none when switched off.

    Invalid windows in the configuration are skipped here and reported when it is loaded.
    """
    if not ctx.config.enable_maintenance_windows:
        return ()
    return tuple(_readable(ctx.postgresql.spec.maintenance_windows or ctx.config.maintenance_windows))


def _readable(texts: Iterable[str]) -> Iterator[Window]:
    for text in texts:
        with suppress(ValueError):
            yield parse_window(text)
