"""The Operator pages: status, pending changes and options."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from pgherd.api.configuration.compat import option_warnings
from pgherd.api.configuration.operator_configuration import Origin
from pgherd.api.reference.fields import option_defaults
from pgherd.client.permissions import Right
from pgherd.client.session import Session
from pgherd.client.settings import Settings, of_cluster
from pgherd.client.views.checks import CheckState
from pgherd.client.views.cluster_checks import installation
from pgherd.client.views.configuration_table import Setting, of_options
from pgherd.client.views.operators import operators
from pgherd.errors import Forbidden, PgherdError
from pgherd.kube.resources import OPERATOR_CONFIGURATIONS
from pgherd.ui import fleet
from pgherd.ui.page_request import Page, PageRequest

READ = Right("list", OPERATOR_CONFIGURATIONS)
DEFAULT_ORIGINS = (Origin.BUILT_IN, Origin.SCHEMA_DEFAULT)


async def operator(request: PageRequest) -> Page:
    """Show the leader, its queue, waiting clusters and installation problems."""
    rows = await request.rows()
    home = Session(request.kube, request.kube.namespace)
    content: dict[str, Any] = {"states": [], "problem": "", "source": "", "warnings": []}
    try:
        settings = await _settings(request)
        content |= {"source": settings.source, "warnings": _warnings(settings)}
        states = await operators(Session(request.kube, settings.namespace or home.namespace))
        # The operator's answers reveal clusters in all namespaces.
        counts = (await request.places()).everywhere
        content["states"] = states if counts else [replace(state, answers={}) for state in states]
    except PgherdError as error:
        content["problem"] = str(error)
    waiting = [row for row in rows if row.waits]
    content |= {"waiting": fleet.matters(waiting, needing_attention=False), "count": len(waiting)}
    checks = [] if content["problem"] else await _checks(home)
    return Page("operator.html", {**content, "checks": checks}, live=True)


async def _settings(request: PageRequest) -> Settings:
    """Read the operator's settings. Raises Forbidden instead of falling back to defaults that may be wrong."""
    if not await request.console.permissions.allowed(request.person, request.kube, READ):
        raise Forbidden(f"viewing the operator's configuration needs the right to {READ}", code=403)
    return await of_cluster(Session(request.kube, request.kube.namespace, unread=request.unread))


async def _checks(session: Session) -> list[Any]:
    """Return the installation checks that did not pass."""
    try:
        return [check async for check in installation(session) if check.state is not CheckState.OK]
    except PgherdError:
        return []  # the problem is shown already


def _warnings(settings: Settings) -> list[str]:
    return [*map(str, option_warnings(settings.config, settings.content)), *settings.warnings]


async def options(request: PageRequest) -> Page:
    """Every option with its effective value, who decides it, and what a change would cost all clusters."""
    settings = await _settings(request)
    origins = {path: origin for path, origin in settings.config.origins.items() if origin not in DEFAULT_ORIGINS}
    fields: list[Setting] = list(of_options(option_defaults(settings.config), frozenset(origins)))
    text, everything = request.query("q"), bool(request.query("all") or request.query("q"))
    shown = [field for field in fields if (everything or field.decided) and field.fits(text)]
    content = {"fields": fields, "shown": shown, "query": text, "everything": everything}
    return Page("options.html", {**content, "source": settings.source, "warnings": _warnings(settings)})
