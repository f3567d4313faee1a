"""``pgherd create``: prints a manifest with the recommended settings, and applies it.

Only the manifest goes to standard output, so that it can be saved. An existing cluster is never changed.
"""

from __future__ import annotations

import re
import sys
from collections.abc import Iterator, Mapping
from contextlib import redirect_stdout
from functools import partial
from typing import Any

import typer

from pgherd.api.configuration.operator_configuration import OperatorConfiguration
from pgherd.cli import output
from pgherd.cli.changes.awaiting import await_changes, record
from pgherd.cli.changes.set_fields import ChangeOptions
from pgherd.cli.invocation import Invocation, confirm
from pgherd.client.manifests.apply import send
from pgherd.client.manifests.line_numbers import Document
from pgherd.client.manifests.new_manifest import Choices, new_manifest, owner_login
from pgherd.client.manifests.validation import validate_object
from pgherd.client.objects import at_path
from pgherd.client.results.changes import Creation, Outcome
from pgherd.client.settings import readable
from pgherd.errors import Fault, ManifestError, PgherdError
from pgherd.facts import deletion_protection
from pgherd.kube.client import NO_VERSION
from pgherd.kube.resources import POSTGRESQLS

QUESTIONS = {
    "size": "Volume of each member",
    "memory": "Memory of each member",
    "bucket": "Bucket for backups, such as s3://backups (empty: the operator's, if it has one)",
    "secret": "Secret with the bucket's keys (empty: the pods' identity)",
}
AMOUNTS = {"size", "memory"}
AMOUNT = re.compile(r"\d+(\.\d+)?[MGTP]i?")
"""Kubernetes also accepts ``20`` and ``20m``, but they mean bytes and thousandths of a byte."""


def choose(options: Mapping[str, Any], *, may_ask: bool) -> Choices:
    """Complete the options that are None: from the user on a terminal, and otherwise with defaults."""
    chosen = {name: value for name, value in options.items() if value is not None}
    for name in AMOUNTS & chosen.keys():
        _checked(name, chosen[name])
    asks = may_ask and sys.stdin.isatty()
    for name, question in QUESTIONS.items() if asks else ():
        if name not in chosen and (name != "secret" or chosen["bucket"]):
            chosen[name] = _ask(name, question)
    if asks and deletion_protection.FIELD not in chosen.get("fields", {}) and _wants_protection():
        chosen["fields"] = {**chosen.get("fields", {}), deletion_protection.FIELD: True}
    if chosen.get("secret") and not chosen.get("bucket"):
        raise typer.BadParameter("needs --bucket", param_hint="--secret")
    if chosen.get("password_secret", "").count("/") > 1:
        raise typer.BadParameter("write SECRET/KEY, in the cluster's namespace", param_hint="--password-secret")
    return Choices(**chosen)


def _checked(name: str, answer: str) -> str:
    answer = answer.strip()
    if name in AMOUNTS and not AMOUNT.fullmatch(answer):
        raise typer.BadParameter(f"{answer!r} is not an amount such as 512Mi or 20Gi", param_hint=f"--{name}")
    return answer


def _ask(name: str, question: str) -> str:
    """Ask until the answer is usable."""
    default = getattr(Choices, name)
    # The prompt writes a blank to standard output even with err=True, which would break a saved manifest.
    with redirect_stdout(sys.stderr):
        return str(typer.prompt(question, default, show_default=bool(default), value_proc=partial(_checked, name)))


def _wants_protection() -> bool:
    with redirect_stdout(sys.stderr):
        return typer.confirm("Protect the cluster from deletion?", default=True)


def show(name: str, namespace: str, choices: Choices, config: OperatorConfiguration | None = None) -> dict[str, Any]:
    """Print and return the manifest. Raises ManifestError if it is invalid."""
    manifest = new_manifest(name, namespace, choices)
    found = validate_object(Document(manifest, {}), config)
    if faults := [*found.faults, *found.skipped, *_unusable_names(manifest["spec"])]:
        raise ManifestError(f"postgresql {name}", faults)
    output.manifest(manifest)
    for warning in found.warnings:
        output.note(f"warning: {warning}", style="yellow")
    if not manifest["spec"].get("backup", {}).get("destination"):
        output.note("Without --bucket, there are backups only if the operator has a bucket.", style="yellow")
    return manifest


def _unusable_names(spec: Mapping[str, Any]) -> Iterator[Fault]:
    """Find the databases whose names PostgreSQL accepts, but whose roles or Secrets cannot be created."""
    prepared = spec.get("preparedDatabases")
    for name, options in prepared.items() if isinstance(prepared, Mapping) else ():
        path = f"spec.preparedDatabases.{name}"
        if owner_login(name).startswith("pg_"):
            yield Fault(path, "its roles would begin with pg_, which PostgreSQL reserves", "choose another --database")
        elif at_path(options, "defaultUsers") and name != name.lower():
            yield Fault(path, "its Secrets cannot have capital letters", f"use --database {name.lower()}")


def preview(name: str, namespace: str, choices: Choices, form: output.Format) -> None:
    """Print the manifest without contacting the API server."""
    manifest = show(name, namespace, choices)
    output.result(Creation(namespace, name, Outcome.CREATED, dry_run=True, manifest=manifest), form)


async def create(invocation: Invocation, name: str, choices: Choices, options: ChangeOptions) -> None:
    """Apply the manifest as ``pgherd apply`` would, so that an edited copy can be applied later."""
    async with invocation.session() as session:
        place = f"{session.namespace}/{name}"
        if await session.kube.find(POSTGRESQLS.at(session.namespace, name)) is not None:
            raise PgherdError(f"postgresql {place} exists already. To fix: choose another name, or use pgherd set")
        manifest = show(name, session.namespace, choices, await readable(session))
        with redirect_stdout(sys.stderr):
            confirm(f"Create {place} on {session.server}?", yes=options.yes)
        await send(session.kube, {**manifest, "metadata": {**manifest["metadata"], "resourceVersion": NO_VERSION}})
    output.note(f"postgresql {place} created. Next: pgherd status {name}")
    for database, prepared in manifest["spec"].get("preparedDatabases", {}).items():
        if prepared.get("defaultUsers"):
            output.note(f"For your application: pgherd connect {name} -U {owner_login(database)} -d {database}")
    with output.results(options.form) as results:
        made = record(results, Creation(session.namespace, name, Outcome.CREATED, manifest=manifest))
        if options.wait:
            await await_changes(invocation, [made], options.timeout, results)
