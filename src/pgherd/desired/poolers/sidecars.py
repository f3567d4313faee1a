"""With ``spec.connectionPooler.sidecar``, the Service selects the sidecars only while all members have one. The
container is added before the Service switches to it, and removed after the Service switches away
(:mod:`pgherd.plan.children.poolers`). Clients may connect through any member, and a failed member drops only the
sessions that go through it.
"""

from __future__ import annotations

from pgherd.desired.context import Context
from pgherd.desired.labels import Labels
from pgherd.desired.manifest import Manifest
from pgherd.desired.names import ServiceRole, pooler_auth_secret
from pgherd.desired.poolers.container import Place, pooler_container
from pgherd.desired.poolers.needs import sidecar_poolers
from pgherd.facts.poolers import GATE_BESIDE_PATRONI, SIDECAR

PLACES = {
    ServiceRole.MASTER: Place(SIDECAR, 6432, GATE_BESIDE_PATRONI),
    ServiceRole.REPLICA: Place(f"{SIDECAR}-repl", 6433, GATE_BESIDE_PATRONI + 1),
}
"""PostgreSQL and Patroni have 5432 and 8008 in these pods."""


def pooler_sidecars(ctx: Context) -> list[Manifest]:
    """The containers.

    :raises pgherd.errors.ManifestError: a quantity cannot be read.
    """
    return [pooler_container(ctx, role, PLACES[role]) for role in sidecar_poolers(ctx)]


def user_list_volumes(ctx: Context) -> list[Manifest]:
    """Return the volumes with the sidecars' user lists."""
    names = [pooler_auth_secret(ctx, role) for role in sidecar_poolers(ctx)]
    return [{"name": name, "secret": {"secretName": name}} for name in names]


def sidecar_label(ctx: Context) -> Labels:
    """Return the label by which pooler Services select database pods with a sidecar."""
    return {"pgherd.io/pooler": "sidecar"} if sidecar_poolers(ctx) else {}
