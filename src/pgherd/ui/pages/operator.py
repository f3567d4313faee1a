"""The Operator pages: status, pending changes and options."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from pgherd.api.configuration.compat import notices
from pgherd.api.configuration.operator_configuration import Origin
from pgherd.api.reference.fields import option_defaults
from pgherd.client.permissions import Right
from pgherd.client.session import Session
from pgherd.client.settings import Settings, of_cluster
from pgherd.client.views.checks import CheckState
from pgherd.client.views.cluster_checks import installation
from pgherd.client.views.operators import operators
from pgherd.errors import Forbidden, PgherdError
from pgherd.kube.resources import OPERATOR_CONFIGURATIONS
from pgherd.ui import fleet
from pgherd.ui.configuration_table import Setting, of_options
from pgherd.ui.page_request import Page, Visit

READ = Right("list", OPERATOR_CONFIGURATIONS)
FROM_NOBODY = (Origin.BUILT_IN, Origin.SCHEMA_DEFAULT)


async def operator(visit: Visit) -> Page:
    """Show the leader, its queue, waiting clusters and installation problems."""
    rows = await visit.rows()
    home = Session(visit.kube, visit.kube.namespace)
    content: dict[str, Any] = {"states": [], "problem": "", "source": "", "remarks": []}
    try:
        settings = await _settings(visit)
        content |= {"source": settings.source, "remarks": _remarks(settings)}
        states = await operators(Session(visit.kube, settings.namespace or home.namespace))
        # The operator's answers reveal clusters in all namespaces.
        counts = (await visit.places()).everywhere
        content["states"] = states if counts else [replace(state, answers={}) for state in states]
    except PgherdError as error:
        content["problem"] = str(error)
    waiting = [row for row in rows if row.waits]
    content |= {"waiting": fleet.matters(waiting, needing_somebody=False), "count": len(waiting)}
    checks = [] if content["problem"] else await _checks(home)
    return Page("operator.html", {**content, "checks": checks}, live=True)


async def _settings(visit: Visit) -> Settings:
    """Read the operator's settings. Raises Forbidden instead of falling back to defaults that may be wrong."""
    if not await visit.console.permissions.allowed(visit.person, visit.kube, READ):
        raise Forbidden(f"viewing the operator's configuration needs the right to {READ}", code=403)
    return await of_cluster(Session(visit.kube, visit.kube.namespace))


async def _checks(session: Session) -> list[Any]:
    """Return the installation checks that did not pass."""
    try:
        return [check async for check in installation(session) if check.state is not CheckState.OK]
    except PgherdError:
        return []  # the problem is shown already


def _remarks(settings: Settings) -> list[str]:
    return [*map(str, notices(settings.config, settings.content)), *settings.remarks]


async def options(visit: Visit) -> Page:
    """Every option with its effective value, who decides it, and what a change would cost all clusters."""
    settings = await _settings(visit)
    origins = {path: origin for path, origin in settings.config.origins.items() if origin not in FROM_NOBODY}
    fields: list[Setting] = list(of_options(option_defaults(settings.config), frozenset(origins)))
    text, everything = visit.query("q"), bool(visit.query("all") or visit.query("q"))
    shown = [field for field in fields if (everything or field.decided) and field.fits(text)]
    content = {"fields": fields, "shown": shown, "query": text, "everything": everything}
    return Page("options.html", {**content, "source": settings.source, "remarks": _remarks(settings)})
