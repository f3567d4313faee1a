"""The source of a standby cluster: its Service and Secrets where it is in this Kubernetes, and what its server says.

The server is asked only while the cluster is to become a standby, or to be one no longer
(:mod:`pgherd.plan.leadership.cluster_role`).
"""

from __future__ import annotations

import asyncio
import ipaddress
import re
from collections.abc import Mapping
from dataclasses import replace
from typing import NamedTuple

from pgherd.api.configuration.operator_configuration import OperatorConfiguration
from pgherd.api.manifest.postgresql import Postgresql
from pgherd.desired.context import Context
from pgherd.desired.databases.previous_secrets import by_role
from pgherd.desired.databases.secrets import role_secrets
from pgherd.desired.names import secret_name
from pgherd.desired.patroni.standby_section import SECTION
from pgherd.errors import DatabaseError, Unreachable
from pgherd.facts.key import Key
from pgherd.facts.members import PatroniCluster
from pgherd.facts.services import Service
from pgherd.facts.source import SourceCluster, SourceServer
from pgherd.facts.unknown import Unknown
from pgherd.facts.volume_layout import VolumeLayout
from pgherd.kube.caches import Caches
from pgherd.kube.resources import SECRETS, SERVICES
from pgherd.postgres.connection import Address, connect, fetch

ABOUT = """
SELECT pg_is_in_recovery(), system_identifier,
       (CASE WHEN pg_is_in_recovery() THEN greatest(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn())
             ELSE pg_current_wal_flush_lsn() END - '0/0')::bigint
FROM pg_control_system()
"""
TIMELINE = f"""
SELECT timeline, coalesce(pg_read_file('{VolumeLayout.WAL}/' || timeline || '.history', 0, 1048576, true), '')
FROM left(pg_walfile_name(pg_current_wal_flush_lsn()), 8) AS timeline
"""  # noqa: S608


class Timeline(NamedTuple):
    """A timeline's number, and the numbers and switch points of its ancestors."""

    number: int
    ancestors: tuple[tuple[int, str], ...]

    def descends_from(self, other: Timeline) -> bool:
        """True if this timeline branched off the other one, and not just off one with the same number."""
        shared, later = self.ancestors[: len(other.ancestors)], self.ancestors[len(other.ancestors) :]
        return shared == other.ancestors and other.number in dict(later[:1])


def source_cluster(
    caches: Caches, manifest: Postgresql, config: OperatorConfiguration, patroni: PatroniCluster | Unknown
) -> SourceCluster:
    """Find the source in the manifest, or else the one that Patroni still follows.

    Only the caches are searched, so this operator must also manage the source.
    """
    section, context = manifest.spec.standby, Context(postgresql=manifest, config=config)
    host = (section.standby_host or "") if section is not None else _followed(patroni)
    service = _service(caches, host, context.namespace) if host else None
    if service is None:
        return SourceCluster()
    metadata, address = service.metadata, "" if service.spec.cluster_ip == "None" else service.spec.cluster_ip
    if metadata.namespace != context.namespace:
        # Permission to create clusters here must not give access to Secrets there.
        return SourceCluster(name=f"{metadata.name}.{metadata.namespace}", address=address)
    cluster = metadata.labels.get(config.kubernetes.cluster_name_label, "")
    names = {secret.role: secret_name(context, secret.role, cluster) for secret in role_secrets(context)}
    previous = by_role(caches.children(SECRETS, Key(metadata.namespace, cluster)), names.keys())
    secrets = {
        role: caches.get(SECRETS, metadata.namespace, name) or next(iter(previous.get(role, ())), None)
        for role, name in names.items()
    }
    return SourceCluster(
        name=metadata.name,
        address=address,
        secrets={role: secret for role, secret in secrets.items() if secret is not None},
    )


def _followed(patroni: PatroniCluster | Unknown) -> str:
    """The host that Patroni's configuration names; empty when there is none."""
    if isinstance(patroni, Unknown) or isinstance(patroni.dynamic, Unknown):
        return ""
    section = patroni.dynamic.get(SECTION)
    return str(section.get("host") or "") if isinstance(section, Mapping) else ""


def _service(caches: Caches, host: str, namespace: str) -> Service | None:
    """The Service that a pod in ``namespace`` reaches by this name or address; None for any other host."""
    try:
        ipaddress.ip_address(host)
    except ValueError:
        name, *rest = host.split(".")
        if len(rest) > 1 and rest[1] != "svc":
            return None
        return caches.get(SERVICES, rest[0] if rest else namespace, name)
    return next((service for service in caches.store(SERVICES) if service.spec.cluster_ip == host), None)


async def ask(source: Address, leader: Address) -> SourceServer | Unknown:
    """Compare both servers."""
    try:
        theirs, ours = await asyncio.gather(_about(source), _about(leader))
        both_write = not theirs[0] and not ours[0]
        competing = both_write and not (await _timeline(source)).descends_from(await _timeline(leader))
    except (DatabaseError, Unreachable) as error:
        return Unknown(str(error))
    return SourceServer(not theirs[0], theirs[1] == ours[1], theirs[2] - ours[2], competing)


async def _about(address: Address) -> tuple[bool, int, int]:
    """(is in recovery, system identifier, position in WAL)."""
    async with connect(replace(address, sslmode="prefer")) as connection:
        ((in_recovery, identifier, position),) = await fetch(connection, ABOUT)
    return bool(in_recovery), int(identifier), int(position or 0)


async def _timeline(primary: Address) -> Timeline:
    async with connect(replace(primary, sslmode="prefer")) as connection:
        ((number, history),) = await fetch(connection, TIMELINE)
    ancestors = re.findall(r"^\s*(\d+)\s+(\S+)", history, re.MULTILINE)
    return Timeline(int(number, 16), tuple((int(parent), position) for parent, position in ancestors))
