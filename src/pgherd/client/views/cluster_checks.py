"""Read-only checks of what the operator and its users need from Kubernetes."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import Any

from pgherd import __version__
from pgherd.api.types import KUBERNETES_VERSIONS
from pgherd.client.objects import conditions_of
from pgherd.client.permissions import Right, may
from pgherd.client.refusals import USER_ROLES
from pgherd.client.session import LightSession, Unread
from pgherd.client.settings import UnclearSettings, UnknownSettings, of_cluster
from pgherd.client.views.checks import Check, CheckState
from pgherd.client.views.members import read_members
from pgherd.client.views.server_age import on_age, read_versions
from pgherd.conditions.details import details_of
from pgherd.errors import Forbidden, KubernetesError, NotFound, PgherdError
from pgherd.facts.deletion_protection import has_policies, is_protected
from pgherd.kube.optional import is_served
from pgherd.kube.reader import Selection
from pgherd.kube.resources import (
    CHILDREN,
    CLAIMS,
    CONFIG_MAPS,
    CUSTOM_RESOURCE_DEFINITIONS,
    LEASES,
    OPERATOR_CONFIGURATIONS,
    PODS,
    POLICY_BINDINGS,
    POSTGRES_DATABASES,
    POSTGRES_OPERATIONS,
    POSTGRES_TEAMS,
    POSTGRESQLS,
    SECRETS,
    STATEFUL_SETS,
    Resource,
)
from pgjobs.keys import ONLY_COPY, RELEASE

LISTED = 3
"""Number of missing permissions that a check names."""
CLUSTERS_AT_ONCE = 8
DEFINED: tuple[Resource[Any], ...] = (
    POSTGRESQLS,
    OPERATOR_CONFIGURATIONS,
    POSTGRES_TEAMS,
    POSTGRES_OPERATIONS,
    POSTGRES_DATABASES,
)
"""The kinds whose definitions pgherd installs."""


async def installation(session: LightSession) -> AsyncIterator[Check]:
    """Check the API server's version and the CRDs. Raises PgherdError if the server is unreachable."""
    yield _version(await session.kube.server_version(), session.server)
    for resource in DEFINED:
        yield await _definition(session, resource)


def _version(text: str, server: str) -> Check:
    server_version = f"{text} at {server}"
    major_minor = ".".join(text.lstrip("v").split("+")[0].split(".")[:2])
    if major_minor in KUBERNETES_VERSIONS:
        return Check("API server", CheckState.OK, server_version)
    supported = f"{KUBERNETES_VERSIONS[0]} to {KUBERNETES_VERSIONS[-1]}"
    return Check("API server", CheckState.WARNING, server_version, f"pgherd is tested with Kubernetes {supported}")


async def _definition(session: LightSession, resource: Resource[Any]) -> Check:
    title = f"definition {resource.plural}"
    try:
        definition = await session.kube.get(CUSTOM_RESOURCE_DEFINITIONS.at("", resource.name))
    except NotFound:
        fix = "pgherd run installs it at startup; or: pgherd crd | kubectl apply --server-side -f -"
        return Check(title, CheckState.WARNING, "not installed", fix)
    except Forbidden:
        return await _discovered(session, title, resource)
    except KubernetesError as error:
        return Check(title, CheckState.WARNING, str(error), "try again")
    if definition.metadata.annotations.get(RELEASE) == __version__:
        return Check(title, CheckState.OK, "up to date")
    return Check(
        title, CheckState.OK, "another version is installed; pgherd run updates it unless CRD registration is off"
    )


async def _discovered(session: LightSession, title: str, resource: Resource[Any]) -> Check:
    """Check a definition that the user may not read."""
    if await is_served(session.kube, resource):
        return Check(title, CheckState.OK, "installed; you may not read its version")
    return Check(title, CheckState.WARNING, "not installed", "ask an administrator to install pgherd")


def _of_users() -> list[Right]:
    """Permissions that the commands need in the clusters' namespace."""
    return [
        *(Right(verb, POSTGRESQLS) for verb in ("list", "create", "patch", "delete")),
        *(Right(verb, POSTGRES_OPERATIONS) for verb in ("list", "create")),
        *(Right("list", resource) for resource in (STATEFUL_SETS, PODS, CONFIG_MAPS, SECRETS)),
        *(Right("get", PODS, part) for part in ("log", "exec", "portforward")),
    ]


def _needed() -> list[Right]:
    """Permissions that the operator requires."""
    needed = []
    for resource in (POSTGRESQLS, *CHILDREN):
        verbs = ["list", "watch", "patch"] if resource is POSTGRESQLS else ["list", "watch", "patch", "delete"]
        verbs += ["create"] if resource is SECRETS else []
        needed += [Right(verb, resource) for verb in verbs]
    return [*needed, *(Right(verb, LEASES) for verb in ("create", "update", "patch"))]


async def rights(session: LightSession) -> Check:
    """Check whether this kubeconfig can run the operator, or else the commands in the session's namespace."""
    try:
        if not (of_operator := await _lacking(session, _needed(), "")):
            return Check("rights", CheckState.OK, "this kubeconfig has the operator's permissions")
        lacking = await _lacking(session, _of_users(), session.namespace)
    except KubernetesError as error:
        return Check("rights", CheckState.WARNING, str(error))
    place = f"in namespace {session.namespace}"
    if not lacking:
        but = f"only pgherd run needs more: {_listed(of_operator)}"
        return Check("rights", CheckState.OK, f"you may manage clusters {place}; {but}")
    fix = "ask for the role edit there"
    fix += f"; {USER_ROLES}" if any(right.resource in (POSTGRESQLS, POSTGRES_OPERATIONS) for right in lacking) else ""
    return Check("rights", CheckState.WARNING, f"{place}, you may not {_listed(lacking)}", fix)


async def _lacking(session: LightSession, needed: Sequence[Right], namespace: str) -> list[Right]:
    answers = await asyncio.gather(*(may(session.kube, right, namespace) for right in needed))
    return [right for right, allowed in zip(needed, answers, strict=True) if not allowed]


def _listed(lacking: Sequence[Right]) -> str:
    more = f" and {len(lacking) - LISTED} more" if len(lacking) > LISTED else ""
    return ", ".join(map(str, lacking[:LISTED])) + more


async def operator_settings(session: LightSession) -> Check:
    """Check that forecasts in the session's namespace can use the operator's settings."""
    try:
        settings = await of_cluster(replace(session, unread=Unread()))
    except UnknownSettings:
        found = f"not readable, and not published in namespace {session.namespace}"
        return Check("settings", CheckState.WARNING, found, "create a cluster there, or ask for an operator update")
    except UnclearSettings as error:
        return Check("settings", CheckState.WARNING, error.problem, error.fix)
    except PgherdError as error:
        return Check("settings", CheckState.WARNING, str(error))
    return Check("settings", CheckState.OK, settings.source)


async def database_clusters(session: LightSession, *, everywhere: bool, labels: str = "") -> list[Check]:
    """Check the clusters with these labels in the session's namespace, or in all. The first row says which."""
    selected = f"; only clusters with {labels}" if labels else ""
    if labels and (
        problem := await _selector_problem(session, Selection("" if everywhere else session.namespace, labels))
    ):
        return [Check("clusters", CheckState.MISSING, problem, "correct --selector, or choose a namespace with -n")]
    if not everywhere:
        scope = Check("namespaces", CheckState.OK, f"only {session.namespace} is checked; -A checks all{selected}")
        return [scope, *await _of_namespace(session, labels)]
    try:
        clusters = await session.kube.list(POSTGRESQLS, Selection("", labels))
    except KubernetesError as error:
        return [Check("namespaces", CheckState.MISSING, str(error), "check each namespace with -n")]
    checks = [Check("namespaces", CheckState.OK, f"all are checked{selected}")]
    for namespace in sorted({cluster.metadata.namespace for cluster in clusters}):
        found = await _of_namespace(session.in_namespace(namespace), labels)
        checks += [replace(check, title=f"{check.title} in {namespace}") for check in found]
    return checks


async def _selector_problem(session: LightSession, selection: Selection) -> str:
    """A mistyped selector must not pass for clusters without problems."""
    try:
        return "" if await session.kube.list(POSTGRESQLS, selection) else f"none has the labels {selection.labels}"
    except KubernetesError as error:
        return str(error)


async def _of_namespace(session: LightSession, labels: str) -> list[Check]:
    return [one for check in (refused_objects, deletion_policies, server_ages) for one in await check(session, labels)]


async def deletion_policies(session: LightSession, labels: str = "") -> list[Check]:
    """Check that the chart's admission policies are installed, if a cluster relies on them."""
    title, protected, bindings = "deletion protection", "", []
    try:
        clusters = await session.kube.list(POSTGRESQLS, Selection(session.namespace, labels))
        names = {one.metadata.name for one in clusters if is_protected(one)}
        with suppress(Forbidden):
            claims = await session.kube.list(CLAIMS, Selection(session.namespace, ONLY_COPY))
            owners = {claim.metadata.labels[ONLY_COPY] for claim in claims}
            names |= owners & {one.metadata.name for one in clusters} if labels else owners
        protected = ", ".join(sorted(names))
        with suppress(NotFound):
            bindings = await session.kube.list(POLICY_BINDINGS) if protected else []
    except KubernetesError as error:
        return [Check(title, CheckState.WARNING, f"unknown: {error}")] if protected else []
    if not protected:
        return []
    if has_policies(one.metadata.name for one in bindings):
        return [Check(title, CheckState.OK, "the admission policies are installed")]
    found = f"the admission policies are missing, so deleting the namespace destroys {protected}"
    return [Check(title, CheckState.WARNING, found, "on Kubernetes 1.30 or later, install them: see docs/deletion.md")]


async def refused_objects(session: LightSession, labels: str = "") -> list[Check]:
    """Repeat the refusals of pods and volumes that the clusters of the session's namespace report."""
    try:
        clusters = await session.kube.list(POSTGRESQLS.whole(), Selection(session.namespace, labels))
    except KubernetesError:
        return []  # the other checks name a missing definition or permission
    fix = "change the quota, policy or StorageClass that it names, or the manifest"
    return [
        Check(
            f"cluster {cluster['metadata']['name']}", CheckState.WARNING, conditions_of(cluster)[kind]["message"], fix
        )
        for cluster in clusters
        for kind in ("Degraded", "BackupProved", "Dumped")
        if details_of(conditions_of(cluster).values(), kind).refused_by_kubernetes
    ]


async def server_ages(session: LightSession, labels: str = "") -> list[Check]:
    """Check the PostgreSQL versions that run in the session's namespace."""
    try:
        clusters = await session.kube.list(POSTGRESQLS, Selection(session.namespace, labels))
    except KubernetesError as error:
        return [Check("versions", CheckState.WARNING, f"unknown: {error}")]
    limit = asyncio.Semaphore(CLUSTERS_AT_ONCE)

    async def check(name: str) -> list[Check]:
        async with limit:
            return await _server_age(session, name)

    results = await asyncio.gather(*(check(cluster.metadata.name) for cluster in clusters))
    return [one for checks in results for one in checks]


async def _server_age(session: LightSession, name: str) -> list[Check]:
    title = f"version of {name}"
    try:
        members = await read_members(session, name, ask_patroni=False)
    except PgherdError as error:
        return [Check(title, CheckState.WARNING, f"unknown: {error}")]
    if not members.rows:
        return [Check(title, CheckState.WARNING, "unknown, because it has no pods", "check again when it runs")]
    versions = (await read_versions(session, members)).of_members
    warnings = [Check(title, CheckState.WARNING, one.sentence, one.fix.note) for one in on_age(versions)]
    if unread := ", ".join(row.name for row in members.rows if row.name not in versions):
        warnings.append(
            Check(
                title,
                CheckState.WARNING,
                f"unknown on {unread}",
                f"see why: pgherd advise {name} -n {session.namespace}",
            )
        )
    return warnings or [Check(title, CheckState.OK, f"PostgreSQL {one}") for one in sorted(set(versions.values()))]
