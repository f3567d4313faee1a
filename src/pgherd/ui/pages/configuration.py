"""The Configuration page: effective values, their sources and the impact of a change."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from pgherd.client.objects import at_path, conditions_of
from pgherd.client.views.configuration_table import Setting, of_manifest, of_parameters, of_server, with_tuning
from pgherd.client.views.defaults import read_defaults
from pgherd.client.views.members import Members, dynamic_configuration, read_members
from pgherd.client.views.overview import find
from pgherd.client.views.parameters import running_parameters
from pgherd.facts.unknown import Unknown
from pgherd.ui.page_request import Page, PageRequest


async def configuration(request: PageRequest) -> Page:
    """Show manifest fields and PostgreSQL parameters. The query parameter ``all`` includes unset fields."""
    resource = await find(request.session, request.key.name)
    members = await read_members(request.session, request.key.name)
    defaults = await read_defaults(request.session, resource)
    spec = resource["spec"]
    fields = list(of_manifest(spec, defaults.values))
    written = (spec.get("postgresql") or {}).get("parameters") or {}
    parameters, unread = await _parameters(request, members, written)
    explained = with_tuning(parameters, at_path(resource, ".status.tuning") or ())
    text, everything = request.query("q"), bool(request.query("all") or request.query("q"))
    shown = [field for field in fields if (everything or field.decided) and field.fits(text)]
    in_sync = conditions_of(resource).get("InSync", {})
    content = {
        "key": request.key,
        "fields": fields,
        "shown": shown,
        "parameters": sorted((one for one in explained if one.fits(text)), key=lambda one: not one.decided),
        "offers_tuning": not at_path(resource, ".spec.postgresql.tuning"),
        "unread": unread,
        "leader": members.leader,
        "differences": in_sync.get("message") if in_sync.get("status") == "False" else "",
        "pending": [row.name for row in members.rows if row.pending_restart],
        "query": text,
        "everything": everything,
        "source": defaults.source,
        "offers": await request.offers(),
    }
    return Page("configuration.html", content, request.key)


async def _parameters(request: PageRequest, members: Members, written: Mapping[str, Any]) -> tuple[list[Setting], str]:
    """Return the leader's parameters. If they cannot be read, return the configured ones and the reason."""
    right = (await request.offers()).missing.get("sessions")
    running = (
        Unknown(f"that needs the right to {right}") if right else await running_parameters(request.session, members)
    )
    if not isinstance(running, Unknown):
        return list(of_server(written, running)), ""
    dynamic = await dynamic_configuration(request.session, request.key.name)
    told = {} if isinstance(dynamic, Unknown) else (dynamic.get("postgresql") or {}).get("parameters") or {}
    return list(of_parameters(written, told)), running.reason
