"""The Configuration page: effective values, their sources and the impact of a change."""

from __future__ import annotations

from pgherd.api.reference.fields import option_defaults
from pgherd.client.objects import controller_id
from pgherd.client.settings import of_cluster
from pgherd.client.views.members import dynamic_configuration, read_members
from pgherd.client.views.overview import find
from pgherd.facts.unknown import Unknown
from pgherd.ui.configuration_table import of_manifest, of_parameters
from pgherd.ui.page_request import Page, PageRequest


async def configuration(request: PageRequest) -> Page:
    """Show manifest fields and PostgreSQL parameters. The query parameter ``all`` includes unset fields."""
    resource = await find(request.session, request.key.name)
    members = await read_members(request.session, request.key.name)
    settings = await of_cluster(request.session, "", controller_id(resource), request.key.name)
    spec = resource["spec"]
    fields = list(of_manifest(spec, option_defaults(settings.config)))
    written = (spec.get("postgresql") or {}).get("parameters") or {}
    dynamic = await dynamic_configuration(request.session, request.key.name)
    unread = dynamic.reason if isinstance(dynamic, Unknown) else ""
    told = {} if isinstance(dynamic, Unknown) else (dynamic.get("postgresql") or {}).get("parameters") or {}
    parameters = of_parameters(written, told)
    text, everything = request.query("q"), bool(request.query("all") or request.query("q"))
    shown = [field for field in fields if (everything or field.decided) and field.fits(text)]
    content = {
        "key": request.key,
        "fields": fields,
        "shown": shown,
        "parameters": [parameter for parameter in parameters if parameter.fits(text)],
        "unread": unread,
        "pending": [row.name for row in members.rows if row.pending_restart],
        "query": text,
        "everything": everything,
        "source": settings.source,
        "offers": await request.offers(),
    }
    return Page("configuration.html", content, request.key)
