"""The Secret with the URL of the other server.

Invariant: until a transfer has ended, its URL leads to the server on which it has created its objects.
"""

from __future__ import annotations

from collections.abc import Mapping
from urllib.parse import parse_qs, unquote, urlsplit

from pgherd.act import jobs
from pgherd.act.transfers import STARTED_WITHIN, arguments_of
from pgherd.client.session import Session
from pgherd.client.transfers import applications
from pgherd.client.transfers.section import Section
from pgherd.client.transfers.state import State
from pgherd.errors import AlreadyExists, JobError, PgherdError
from pgherd.facts.reports.jobs import URL
from pgherd.facts.secret import Secret
from pgherd.kube.resources import PODS, SECRETS
from pgherd.plan.operations.transfer import END
from pgjobs import FIND_TRANSFER, TRANSFER, Phase


async def read(session: Session, state: State) -> Secret:
    """Return the stored URL. Raises NotFound if the Secret is missing."""
    return (await session.kube.get(SECRETS.at(session.namespace, _name(state)))).data.get(URL, Secret(""))


async def store(session: Session, name: str, url: Secret, annotations: Mapping[str, str]) -> None:
    metadata = {"name": name, "namespace": session.namespace, "annotations": dict(annotations)}
    content = {"metadata": metadata, "stringData": {URL: url.reveal()}}
    try:
        await session.kube.create(SECRETS, {"apiVersion": "v1", "kind": "Secret", **content})
    except AlreadyExists:
        await session.kube.patch(SECRETS.at(session.namespace, name), content)


async def replace(session: Session, state: State, section: Section, url: Secret) -> None:
    """Give a running transfer a new password or address. Raises PgherdError if the URL means another transfer."""
    if await require_same_transfer(session, state, section, url) == url.reveal():
        return
    await store(session, _name(state), url, {})
    # The operator reads no Secret while the worker reports.
    if state.report is not None and not state.report.phase.is_final:
        apps = await applications.secrets_of(session, state.name)
        request = arguments_of(state.request, session.namespace, state.name, url, apps).as_job(TRANSFER)
        await jobs.submit(session.kube, PODS.at(session.namespace, state.leader), request, STARTED_WITHIN)


async def require_same_transfer(session: Session, state: State, section: Section, url: Secret) -> str:
    """Return the stored URL, which must never be printed. Raises PgherdError if ``url`` means another transfer."""
    secret = await session.kube.find(SECRETS.at(session.namespace, _name(state)))
    stored = secret.data.get(URL, Secret("")).reveal().strip() if secret is not None else ""
    steps = state.operation.status.steps if state.operation is not None else ()
    if all(step.name in (Phase.START, END) for step in steps):
        return stored
    (old_server, old) = _place(stored)
    (new_server, new) = _place(url.reveal())
    it = f"the {state.direction} of {state.name}"
    end = "--confirm" if state.is_switched else "--cancel"
    fix = f"end it with {state.command} {end}, then repeat this command"
    if stored and old != new and state.direction == "import" and not state.is_ending:
        named = {entry.partition("=")[0] for entry in section.get("databases") or ()}
        if not named or new not in {*named, "postgres"}:
            more = "" if state.is_switched else "; or name each database to move with --database"
            raise PgherdError(f"{it} was not started for the database {new}. To fix: {fix}{more}")
    if stored and old_server != new_server and not await _has_objects(session, state, url):
        raise PgherdError(f"{it} was started with {old_server}, and {new_server} is another server. To fix: {fix}")
    return stored


async def _has_objects(session: Session, state: State, url: Secret) -> bool:
    """True if the server has objects of this transfer, so that it is the same one at another address."""
    request = arguments_of(state.request, session.namespace, state.name, url, ()).as_job(FIND_TRANSFER)
    try:
        if not state.leader:
            raise JobError("the cluster has no primary")
        return bool(await jobs.submit(session.kube, PODS.at(session.namespace, state.leader), request))
    except JobError as error:
        fix = f"correct the URL. If it is the same server, edit the key {URL} of Secret {_name(state)}"
        raise PgherdError(f"cannot verify the new address: {error}. To fix: {fix}") from None


def _name(state: State) -> str:
    if state.operation is not None and state.is_ending:
        return state.operation.spec.arguments["secretName"]
    return str((state.section or {}).get("secretName", state.own_secret))


def _place(url: str) -> tuple[str, str]:
    """Return the server as ``HOST:PORT``, and the database."""
    try:
        parts = urlsplit(url)
        options = {key: values[-1] for key, values in parse_qs(parts.query).items()}
        server = f"{options.get('host', parts.hostname)}:{options.get('port', parts.port or 5432)}"
    except ValueError:
        return "an invalid URL", ""
    return server, options.get("dbname") or unquote(parts.path[1:]) or "postgres"
