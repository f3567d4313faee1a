"""Answers requests for a personal login (``pgherd login``).

The verifier is set first, and the request is approved once the catalogs show it. An approved login therefore always
works. After a crash in between, the next pass finds the request still pending.
"""

from __future__ import annotations

from collections.abc import Iterator
from datetime import UTC, datetime

from pgherd.desired.databases.personal_logins import VALID, rights_of
from pgherd.facts.databases.catalogs import Catalogs
from pgherd.facts.databases.verifiers import Verifier
from pgherd.facts.objects.logins import PendingLogin, login_role
from pgherd.plan.cluster import Cluster
from pgherd.plan.databases.sql_steps import GiveLogin
from pgherd.plan.steps import PatchObject, Step
from pgjobs.values import format_time, parse_time


def plan_personal_logins(cluster: Cluster) -> Iterator[Step]:
    """Yield the next step for each request. If a user has several, only the newest is granted."""
    in_order = sorted(cluster.observed.logins, key=lambda pending: (pending.created, int(pending.resource_version)))
    newest = {pending.user: pending for pending in in_order}
    for pending in cluster.observed.logins:
        until = _until(pending)
        if obstacle := _obstacle(cluster, pending, until):
            yield _answer(cluster, pending, "Denied", obstacle)
        elif newest[pending.user] is not pending:
            yield _answer(cluster, pending, "Denied", "superseded by a newer request from the same user")
        elif isinstance(cluster.observed.catalogs, Catalogs):
            yield _next(cluster, pending, until, cluster.observed.catalogs)


def _next(cluster: Cluster, pending: PendingLogin, until: datetime, catalogs: Catalogs) -> Step:
    name, rights, options = login_role(pending.user), rights_of(cluster.context, pending), cluster.config.teams_api
    existing, expiry = catalogs.roles.get(name), format_time(until)
    admin = options.team_admin_role if catalogs.has_role(options.team_admin_role) else ""
    if existing is not None and existing.verifier == Verifier(pending.verifier.reveal()):
        why = _without_admin(options.team_admin_role) if rights.admin and not admin else rights.why
        return _answer(cluster, pending, "Approved", f"{name} may log in until {expiry}; {why}")
    return GiveLogin(
        reason=f"{pending.user} asks for a login, and Kubernetes allows it",
        role=name,
        verifier=pending.verifier,
        until=expiry,
        superuser=rights.superuser,
        group=admin if rights.admin else "",
        taken=admin if existing is not None and existing.is_member_of(admin) and not rights.admin else "",
        settings=tuple(sorted(options.team_api_role_configuration.items())),
    )


def _without_admin(role: str) -> str:
    """Explain why a user who is entitled to a team member's rights has not got them."""
    cause = f"the role {role} of team_admin_role does not exist" if role else "the option team_admin_role is empty"
    return f"without a team member's rights, because {cause}: ask for roles that you need"


def _obstacle(cluster: Cluster, pending: PendingLogin, until: datetime) -> str:
    if not pending.allowed:
        key = cluster.observed.key
        return f"{pending.user} may not create postgresqls/login for {key}; a Role has to allow it"
    if "\0" in pending.user or not pending.user:
        return "the user name is not a valid role name"
    if cluster.context.is_standby:
        return "a standby cluster has the roles of its source; request the login there"
    return "the request is too old; ask again" if cluster.now >= until else ""


def _until(pending: PendingLogin) -> datetime:
    """Return the expiry time of the login. A request without a creation time has already expired."""
    return (parse_time(pending.created) or datetime.min.replace(tzinfo=UTC)) + VALID


def _answer(cluster: Cluster, pending: PendingLogin, verdict: str, message: str) -> Step:
    now = format_time(cluster.now)
    condition = {
        "type": verdict,
        "status": "True",
        "reason": "PgherdLogin",
        "message": message,
        "lastUpdateTime": now,
    }
    return PatchObject(
        reason=message,
        kind="CertificateSigningRequest",
        namespace="",
        name=pending.request,
        patch={"status": {"conditions": [condition]}},
        what=f"answer {pending.user}: {verdict}",
        resource_version=pending.resource_version,
        subresource="approval",
    )
