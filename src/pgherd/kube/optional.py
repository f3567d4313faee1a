"""Optional kinds, which are watched once their CRD is installed.

Listing a kind that is not installed returns 404 or 403, depending on permissions. The CRD is checked first, so that
missing permissions are reported only for kinds that exist.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Sequence
from typing import Any, NoReturn

from pgherd.errors import Forbidden, NotFound, PgherdError
from pgherd.kube import views
from pgherd.kube.call import Call
from pgherd.kube.client import Kube
from pgherd.kube.informer import Informer, Refusal
from pgherd.kube.light_client import LightClient
from pgherd.kube.resources import CUSTOM_RESOURCE_DEFINITIONS, OPTIONAL, POSTGRES_DATABASES, Resource

RECHECK = 60.0
"""Seconds between checks for a missing CRD."""
RETRY = 1.0
"""Seconds before retrying a failed request."""

logger = logging.getLogger(__name__)


async def follow(kube: Kube, informer: Informer[Any], pause: float = RECHECK) -> NoReturn:
    """Run the informer. For an optional kind, wait for its CRD first; until then it counts as synced."""
    resource = informer.store.resource
    if resource is POSTGRES_DATABASES:
        informer.consequence = "spec.tenants serves no object"
    elif resource in OPTIONAL:
        informer.consequence = "clusters that need these objects report it in their status"
    while resource in OPTIONAL:
        try:
            if await _is_installed(kube, resource):
                break
        except Forbidden:
            break  # the kind may still exist and be watchable
        except PgherdError as error:
            logger.info("%s; retrying in %g s", error, RETRY)
            await asyncio.sleep(RETRY)
            continue
        informer.refusal = Refusal(NotFound(f"{resource} is not installed", code=404))
        informer.synced.set()
        informer.alive()
        await asyncio.sleep(pause)
    await informer.run()


async def log_refusals(informers: Sequence[Informer[Any]], pause: float) -> None:
    """Log all forbidden kinds in a single line.

    ``pause`` is the number of seconds to wait after the lists, until refused watches are known too.
    """
    for informer in informers:
        informer.logs_refusals = False
    for informer in informers:
        await informer.synced.wait()
    await asyncio.sleep(pause)
    if missing := missing_rights(informers):
        logger.warning("the operator may not list and watch some kinds. %s", missing)
    for informer in informers:
        informer.logs_refusals = True


def missing_rights(informers: Sequence[Informer[Any]]) -> str:
    """Describe the forbidden kinds, grouped by consequence. Return '' if there are none."""
    kinds: dict[str, dict[str, None]] = {}
    for informer in informers:
        if informer.refusal is not None and not informer.refusal.missing:
            kinds.setdefault(informer.consequence, {})[str(informer.store.resource)] = None
    return "; ".join(f"{', '.join(names)}: {consequence}" for consequence, names in kinds.items())


async def _is_installed(kube: Kube, resource: Resource[Any]) -> bool:
    return await kube.find(CUSTOM_RESOURCE_DEFINITIONS.at("", resource.name)) is not None


async def is_served(kube: LightClient, resource: Resource[Any]) -> bool:
    """True if the API server has this custom kind. Every user may ask for that, unlike for its CRD."""
    try:
        body = await kube.connection.fetch(Call("GET", f"/apis/{resource.api_version}", f"discover {resource}"))
    except NotFound:
        return False
    return any(listed["name"] == resource.plural for listed in views.mapping.decode(body).get("resources") or ())
