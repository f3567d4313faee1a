"""``pgherd report``: a support bundle that can be shared.

Invariant: it contains no Secret value, environment value, key, password or row value.
:mod:`pgherd.facts.redaction` first hides sensitive fields, then scrubs all text for their values and for anything that
looks like a secret. Unreadable parts are listed in ``about.txt`` and do not fail the command.
"""

from __future__ import annotations

import base64
import io
import json
import os
import sys
import tarfile
from collections.abc import Awaitable, Callable, Iterator, Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from typing import Any

import yaml

from pgdiagnosis.log_texts import masked_lines
from pgherd import __version__
from pgherd.cli import output
from pgherd.cli.invocation import Invocation
from pgherd.cli.output import Format
from pgherd.client.objects import controller_id
from pgherd.client.operator_start import start_of_operator
from pgherd.client.results.document import document
from pgherd.client.results.setup import SupportBundle
from pgherd.client.session import Session
from pgherd.client.settings import Settings, of_cluster
from pgherd.client.views.log_lines import sources
from pgherd.client.views.overview import find, overview
from pgherd.client.views.plans import plan_of
from pgherd.client.views.preview import preview_cluster
from pgherd.errors import PgherdError
from pgherd.facts.key import Key
from pgherd.facts.redaction import HIDDEN, Scrubber, hidden_texts, shareable
from pgherd.kube.client import LogOptions, Selection
from pgherd.kube.resources import CHILDREN, PODS, POSTGRES_OPERATIONS, SECRETS, Ref
from pgherd.observe.history import read_history

LINES = 2000
"""Number of lines per log."""
SHORTEST_VARIABLE = 8
"""Shorter values may be ordinary words like "true", so they are hidden only in their own field."""
README = """Report on {cluster}, collected at {time} with pgherd {version} from {server}.

Passwords, keys and environment values are replaced with {hidden}. The server's log has no row values,
and its statements have no constants. Names of objects, databases, roles and hosts are included.
Review the report before you send it.
"""


@dataclass
class _Bundle:
    """Collected data. ``files`` maps names to unscrubbed text; ``secrets`` are the values to remove."""

    files: dict[str, str] = field(default_factory=dict, repr=False)
    secrets: set[str] = field(default_factory=set, repr=False)
    missing: list[str] = field(default_factory=list)

    async def add(self, name: str, read: Callable[[], Awaitable[str]]) -> None:
        """Add a file, or record why it could not be read."""
        try:
            self.files[name] = await read()
        except PgherdError as error:
            self.missing.append(f"{name}: {error}")

    def as_yaml(self, obj: Mapping[str, Any]) -> str:
        """Lines are not folded, because the scrubber would not recognize a secret with a line break in it."""
        metadata = {key: value for key, value in (obj.get("metadata") or {}).items() if key != "managedFields"}
        shared = self._shareable({**obj, "metadata": metadata})
        return yaml.safe_dump(shared, sort_keys=False, allow_unicode=True, width=sys.maxsize)

    def as_json(self, value: Any) -> str:
        return json.dumps(self._shareable(value), indent=1, ensure_ascii=False, default=str) + "\n"

    def _shareable(self, value: Any) -> Any:
        found: set[str] = set()
        shared = shareable(value, found)
        self.secrets |= {text for text in found if len(text) >= SHORTEST_VARIABLE}
        return shared


async def report(invocation: Invocation, name: str, file: str, form: Format = Format.TABLE) -> None:
    """Write the bundle. Raises PgherdError when there is no such cluster, or the file exists."""
    now = datetime.now(UTC)
    path = Path(file or f"{name}-{now:%Y%m%d-%H%M%S}.tar.gz")
    async with invocation.session() as session:
        resource = await find(session, name)
        bundle = await _collect(session, name, resource)
        server = session.server
    about = README.format(
        cluster=f"{session.namespace}/{name}",
        time=f"{now:%F %T} UTC",
        version=__version__,
        server=server,
        hidden=HIDDEN,
    )
    bundle.files["about.txt"] = "\n".join([about, *(f"not read: {reason}" for reason in bundle.missing), ""])
    scrubber = Scrubber(bundle.secrets, public=(name, session.namespace))
    _write(path, {part: scrubber.scrub(text) for part, text in bundle.files.items()})
    for reason in bundle.missing:
        output.note(f"not read    {reason}", style="yellow")
    output.say(f"{path}: {len(bundle.files)} files, without secrets. Review it before you send it: tar -tzf {path}")
    output.result(SupportBundle(path, list(bundle.files), bundle.missing), form)


async def _collect(session: Session, name: str, resource: Mapping[str, Any]) -> _Bundle:
    bundle = _Bundle()
    settings = await _settings(session, resource, bundle)
    label = settings.config.kubernetes.cluster_name_label if settings is not None else "cluster-name"
    await _objects(session, resource, f"{label}={name}", bundle)

    async def status() -> str:
        return bundle.as_json(document((await overview(session, name)).status))

    async def plan() -> str:
        return bundle.as_json(document(await plan_of(session, await preview_cluster(session, name, ""), detailed=True)))

    async def history() -> str:
        return bundle.as_json(document(await read_history(session.kube, Key(session.namespace, name))))

    await bundle.add("status.json", status)
    await bundle.add("plan.json", plan)
    await bundle.add("history.json", history)
    files = [text.split("/")[1] for text in bundle.files if text.startswith("objects/Pod-")]
    pods = dict.fromkeys((file.removeprefix("Pod-").removesuffix(".yaml") for file in files), "")
    await _logs(session, {**pods, **await sources(session, name)}, settings, bundle)
    return bundle


async def _settings(session: Session, resource: Mapping[str, Any], bundle: _Bundle) -> Settings | None:
    """Add and return the operator's settings. None if they are unreadable."""
    try:
        settings = await of_cluster(session, "", controller_id(resource), resource["metadata"]["name"])
    except PgherdError as error:
        bundle.missing.append(f"configuration.yaml: {error}")
        return None
    published = settings.publication.settings.options if settings.publication is not None else {}
    bundle.files["configuration.yaml"] = bundle.as_yaml(published if settings.is_published else settings.content)
    bundle.secrets |= set(_hidden(settings.content))
    return settings


async def _objects(session: Session, resource: Mapping[str, Any], labels: str, bundle: _Bundle) -> None:
    """Add the resource and its children, including pods and Patroni's objects."""
    name = resource["metadata"]["name"]
    bundle.files["postgresql.yaml"] = bundle.as_yaml(resource)
    bundle.secrets |= set(_hidden(resource))
    for kind in (*CHILDREN, POSTGRES_OPERATIONS):
        try:
            selection = Selection(session.namespace, "" if kind is POSTGRES_OPERATIONS else labels)
            objects = await session.kube.list(kind.whole(), selection)
        except PgherdError as error:
            bundle.missing.append(f"objects/{kind.kind}: {error}")
            continue
        for obj in objects:
            if kind is POSTGRES_OPERATIONS and obj["spec"].get("cluster") != name:
                continue
            if kind is SECRETS:
                bundle.secrets |= set(_values(obj))
                obj = {**obj, "data": dict.fromkeys(obj.get("data") or {}, HIDDEN)}
            bundle.files[f"objects/{kind.kind}-{obj['metadata']['name']}.yaml"] = bundle.as_yaml(
                {"kind": kind.kind, **obj}
            )


def _values(secret: Mapping[str, Any]) -> Iterator[str]:
    """The values of a Secret, except user names."""
    for key, value in (secret.get("data") or {}).items():
        if key != "username":
            text = base64.b64decode(value).decode("utf-8", "replace")
            yield text
            yield from (line for line in text.splitlines() if len(line) > len(HIDDEN))


async def _logs(session: Session, pods: Mapping[str, str], settings: Settings | None, bundle: _Bundle) -> None:
    """Add the logs of the operator and of ``pods``, which maps pod names to containers."""
    places = [(session.namespace, pod, container) for pod, container in pods.items()]
    if settings is not None and settings.namespace:
        try:
            start = await start_of_operator(session, settings.namespace, "")
            places += [(settings.namespace, start.pod, "")] if start.pod else []
            bundle.missing += [f"the operator's log: {start.refusal}"] if start.refusal else []
        except PgherdError as error:
            bundle.missing.append(f"the operator's log: {error}")
    for namespace, pod, container in places:
        options = LogOptions(container=container, tail=LINES)
        await bundle.add(f"logs/{pod}.log", partial(_log, session, PODS.at(namespace, pod), options))


async def _log(session: Session, pod: Ref[Any], options: LogOptions) -> str:
    """Spilo does not mask row values itself."""
    return "\n".join(masked_lines([line async for line in session.kube.logs(pod, options)])) + "\n"


def _hidden(value: Any) -> Iterator[str]:
    """Values of sensitive fields that are too long to be ordinary words."""
    return (text for text in hidden_texts(value) if len(text) >= SHORTEST_VARIABLE)


def _write(path: Path, files: Mapping[str, str]) -> None:
    """Write the archive with mode 0600. Raises PgherdError if the file exists or cannot be created."""
    try:
        descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
    except OSError as error:
        raise PgherdError(f"{path}: {error.strerror}. To fix: name another file with --file") from None
    directory = path.name.removesuffix(".tar.gz")
    with os.fdopen(descriptor, "wb") as stream, tarfile.open(fileobj=stream, mode="w:gz") as archive:
        for name, text in sorted(files.items()):
            content = text.encode("utf-8", "replace")
            entry = tarfile.TarInfo(f"{directory}/{name}")
            entry.size, entry.mode, entry.mtime = len(content), 0o600, int(datetime.now(UTC).timestamp())
            archive.addfile(entry, io.BytesIO(content))
