"""The Access page: roles, privileges and connection strings. Showing a password requires access to its Secret."""

from __future__ import annotations

import logging

from pgherd.client.views.preview import preview_cluster
from pgherd.errors import NotFound, PgherdError
from pgherd.facts.objects.config_and_storage import SecretObject
from pgherd.kube.resources import SECRETS
from pgherd.ui.access_table import Access, access, command, proposed_login, recommended, settings
from pgherd.ui.page_request import Page, PageRequest

logger = logging.getLogger(__name__)


async def roles(request: PageRequest) -> Page:
    """Roles and databases; none of the passwords."""
    return await _page(request)


async def password(request: PageRequest) -> Page:
    """Show the page with one role's password revealed."""
    form = await request.http.form()
    return await _page(request, str(form.get("role", "")))


async def _page(request: PageRequest, shown: str = "") -> Page:
    ahead = await preview_cluster(request.session, request.key.name, "")
    if ahead.planned.context is None:
        raise PgherdError(f"{request.key}: cannot list roles because the manifest is invalid. To fix: edit it")
    table = access(ahead.planned.context)
    secret = await _secret(request, table, shown) if shown else None
    logins = [row.name for row in table.roles if row.logs_in]
    databases = list(dict.fromkeys((*(row.name for row in table.databases), "postgres")))
    asked = request.query("role")
    role, database = proposed_login(table, shown or (asked if asked in logins else ""))
    if role == asked and request.query("database") in databases:
        database = request.query("database")
    replica = request.query("server") == "replica"
    content = {
        "key": request.key,
        "access": table,
        "shown": shown,
        "secret": secret,
        "recommended": recommended(ahead.planned.context, role, database, replica=replica),
        "settings": settings(ahead.planned.context, role, database, replica=replica),
        "command": command("connect", ahead.planned.context, role, database, replica=replica),
        "role": role,
        "databases": databases,
        "database": database,
        "replica": replica,
        "offers": await request.offers(),
        "blind": ahead.blind,
    }
    return Page("access.html", content, request.key)


async def _secret(request: PageRequest, table: Access, role: str) -> SecretObject:
    """Read the Secret with the user's permissions, and log the access."""
    place = next((row.secret for row in table.roles if row.name == role), "")
    if not place:
        raise NotFound(f"{request.key} has no Secret for role {role}", code=404)
    namespace, _, name = place.partition("/")
    secret = await request.kube.get(SECRETS.at(namespace, name))
    logger.info("%s: %r was shown the password of role %r", request.key, request.person.name, role)
    return secret
