"""The Access page: roles, privileges and connection strings. Showing a password requires access to its Secret."""

from __future__ import annotations

import logging
import shlex
from collections.abc import Mapping
from typing import Any

from pgherd.client import connection
from pgherd.client.credentials import readable_credentials
from pgherd.client.failover_strings import PORT
from pgherd.client.first_connection import Login, ordinary_role, rotated_role
from pgherd.client.manifests.line_numbers import Document
from pgherd.client.manifests.validation import validate_object
from pgherd.client.objects import Object, controller_id
from pgherd.client.settings import readable
from pgherd.client.views.members import Members, read_members
from pgherd.client.views.overview import find
from pgherd.client.views.privileges import Role, read_privileges
from pgherd.desired.databases.connection_keys import POOLER
from pgherd.errors import Forbidden, NotFound
from pgherd.facts.databases.dated_logins import current_name
from pgherd.facts.objects.config_and_storage import SecretObject
from pgherd.facts.objects.merge_patch import merged
from pgherd.ui.page_request import Page, PageRequest
from pgherd.ui.pages.operations import Proposal, edit

logger = logging.getLogger(__name__)
TUNNEL = ("127.0.0.1", 5433)


async def roles(request: PageRequest) -> Page:
    """Show the page. A POST reveals the password of one login."""
    key, session, offers = request.key, request.session, await request.offers()
    resource, members = await find(session, key.name), await read_members(session, key.name, ask_patroni=False)
    secrets = await readable_credentials(session, key.name, members)
    shown = str((await request.http.form()).get("role", "")) if request.http.method == "POST" else ""
    if shown and "passwords" not in offers:
        raise Forbidden(f"cannot show the password of {shown}: {offers.reason('passwords')}", code=403)
    if shown and shown not in secrets:
        raise NotFound(f"{key} has no Secret for role {shown}", code=404)
    if shown:
        logger.info("%s: %r was shown the password of role %r", key, request.person.name, shown)
    asked, database = request.query("role"), request.query("database")
    role = shown or asked or ordinary_role(resource["spec"])
    wanted = Login(role, database if role == asked else "")
    login, secret = connection.choose_login(resource["spec"], secrets, members.superuser, wanted)
    login = Login(login.user, wanted.database or connection.database_in(secret) or login.database)
    privileges = await read_privileges(session, members, login.database)
    listed = privileges.roles or [Role(name) for name in sorted({*secrets, login.user})]
    names = [*(one.name for one in listed), *(resource["spec"].get("users") or ())]
    content = {
        "key": key,
        "offers": offers,
        "privileges": privileges,
        "roles": listed,
        "databases": privileges.databases or [login.database],
        "logins": {one.name: name for one in listed if (name := current_name(one.name, secrets)) in secrets},
        "rotates": {name: rotated_role(name, names) for name in secrets},
        "shown": shown,
        "password": secrets[shown].data["password"] if shown else None,
        **await _strings(request, resource, members, login, secret),
    }
    return Page("access.html", content, key)


async def _strings(
    request: PageRequest, resource: Object, members: Members, login: Login, secret: SecretObject | None
) -> Mapping[str, Any]:
    """Return the strings for pods, the one for this machine, and the commands that print them."""
    key, session, replica = request.key, request.session, request.query("server") == "replica"
    service, pooler = (f"{key.name}{part}{'-repl' if replica else ''}" for part in ("", "-pooler"))
    stored = {} if replica else connection.stored_strings(secret, login)
    can_verify = bool(secret and "verified-uri" in secret.data)
    if not (can_verify or stored) and members.rows:
        can_verify = await connection.has_authority(session, members.rows[0].name)
    strings = stored or connection.spelled_strings(login, f"{service}.{key.namespace}.svc", can_verify=can_verify)
    pooled = connection.stored_strings(secret, login, POOLER) if stored else {}
    if not stored and await connection.service_address(session, pooler):
        host = f"{pooler}.{key.namespace}.svc"
        pooled = connection.spelled_strings(login, host, can_verify=can_verify, prefix=POOLER)
    # A shared console runs in a pod, and cannot know what the user's machine reaches.
    address = "" if request.person.signed_in else await connection.service_address(session, service)
    is_direct = await connection.is_reachable(address)
    words = ["pgherd", "connect", key.name, "-n", key.namespace, "-U", login.user, "-d", login.database]
    command = shlex.join([*words, "--replica"] if replica else words)
    return {
        "login": login,
        "replica": replica,
        "secret": secret and secret.metadata,
        "are_keys": bool(stored),
        "strings": strings,
        "pooled": pooled,
        "authority": connection.Authority.of(key.name, resource["spec"].get("tls") or {}) if can_verify else None,
        "here": login.string("uri", *((address, PORT) if is_direct else TUNNEL)),
        "tunnel": "" if is_direct else f"{command} --port {TUNNEL[1]}",
        "command": command,
    }


async def add_role(request: PageRequest) -> Page:
    """Preview (GET) or send (POST) a new entry of ``spec.users``."""
    name, role = request.key.name, request.query("role").strip()
    resource, fields = await find(request.session, name), {"users": {role: list[str]()}}
    config = await readable(request.session, controller_id(resource), name)
    known, new = (
        (*result.faults, *result.skipped, *result.warnings)
        for one in (resource, merged(resource, {"spec": fields}))
        for result in [validate_object(Document(one, {}), config, created=True)]
    )
    refusal = next((str(fault) for fault in new if fault not in known), "")
    proposal = Proposal(
        f"access/role?{request.http.url.query}",
        "Add the role",
        f"{role} gets a Secret with a password, and can log in. Privileges come from spec.grants in the manifest.",
        ["pgherd", "set", name, f"users.{role}=[]"],
        subject=role,
        refusal=f"the manifest already has {role}" if role in (resource["spec"].get("users") or ()) else refusal,
    )
    return await edit(request, resource, fields, proposal, f"The role {role} is being created.")
