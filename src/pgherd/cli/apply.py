"""``pgherd apply``: a manifest is checked here first, with lines and cures, then the API server has its say.

On a terminal the forecast of each cluster is shown first, and what clients would notice is asked about; what is sent
then names the version that the forecast was made for, so that nothing else happens than was shown.

What the server refuses is printed in its own words. Faults that the server would store all the same, and only the
operator would report in a condition, stop the command too, unless it is told to go on; warnings never do.
"""

from __future__ import annotations

import sys
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from pgherd.api.configuration.operator_configuration import OperatorConfiguration
from pgherd.cli.invocation import Invocation, confirm
from pgherd.cli.output import note, say
from pgherd.client.manifests.apply import as_written, present_version, send
from pgherd.client.manifests.files import files_of, objects
from pgherd.client.manifests.findings import Findings, findings
from pgherd.client.manifests.line_numbers import Document
from pgherd.client.operations.requests import opening
from pgherd.client.session import Session
from pgherd.client.settings import readable
from pgherd.errors import Fault, PgherdError
from pgherd.facts.differences import differences
from pgherd.kube.resources import POSTGRESQLS, resource_of

REQUIRED = ("", "apiVersion", "kind", "metadata.name")
"""Without these the API server cannot be asked."""


@dataclass(frozen=True)
class ApplyOptions:
    """How to apply. ``now``: nothing that the change brings waits for a maintenance window."""

    force_conflicts: bool = False
    dry_run: bool = False
    anyway: bool = False
    yes: bool = False
    now: bool = False


async def apply(invocation: Invocation, files: list[str], options: ApplyOptions) -> None:
    """Check and send the files in order; of a folder all manifests."""
    async with invocation.session() as session:
        for file in files_of(files):
            await apply_file(session, file, options, invocation)


async def apply_file(session: Session, file: str, options: ApplyOptions, invocation: Invocation = Invocation()) -> None:
    """Apply one file. If one object of it has a fault, nothing is sent."""
    contents = objects(file)
    source = "standard input" if file == "-" else file
    if not contents:
        raise PgherdError(f"{source}: holds no object. Cure: write one, as in examples/minimal.yaml")
    wrong, nameless, config = False, False, await readable(session)
    for one in contents:
        findings = check(one.document, config)
        if findings.faults or findings.skipped:
            stored = await _stored(session, one.content, invocation)
            findings = findings if stored is None else _new(one.document, stored, config)
        for fault in findings.remarks:
            note(f"{one.place(fault)}: warning: {fault}", style="yellow")
        for fault in (*findings.faults, *findings.skipped):
            note(f"{one.place(fault)}: {fault}", style="red")
        wrong = wrong or bool(findings.faults or findings.skipped)
        nameless = nameless or any(map(_is_missing, findings.faults))
    if nameless or (wrong and not options.anyway):
        raise PgherdError(
            f"{source}: nothing was sent. Cure: fix the errors above{'' if nameless else ', or send it with --anyway'}"
        )
    for manifest in [_complete(session, one.content, invocation) for one in contents]:
        if options.now and manifest["kind"] == POSTGRESQLS.kind:
            manifest["metadata"]["annotations"] = {**(manifest["metadata"].get("annotations") or {}), **opening()}
        if manifest["kind"] == POSTGRESQLS.kind and sys.stdin.isatty() and not options.dry_run and not options.yes:
            manifest = await _shown(session, manifest)
        await _send(session, manifest, options)


def check(document: Document, config: OperatorConfiguration | None = None) -> Findings:
    """Everything that can be said without asking the API server; of other kinds, whether we can send them."""
    result = findings(document, config)
    if result.faults:
        return result
    obj = document.content
    try:
        resource = resource_of(str(obj["kind"]))
    except PgherdError as error:
        return Findings((Fault("kind", str(error), "apply other kinds with kubectl"),))
    if obj["apiVersion"] != resource.api_version:
        return Findings((Fault("apiVersion", "is of another resource", f"write {resource.api_version}"),))
    return result


def _is_missing(fault: Fault) -> bool:
    """Whether the API server cannot be asked. A name that no new cluster may have can be sent."""
    return fault.path in REQUIRED and (fault.path != "metadata.name" or fault.problem == "is required")


async def _stored(session: Session, obj: Mapping[str, Any], invocation: Invocation) -> dict[str, Any] | None:
    """The cluster that the manifest changes; None for a new one, and for an object that is not a cluster."""
    name = (obj.get("metadata") or {}).get("name")
    if obj.get("kind") != POSTGRESQLS.kind or not isinstance(name, str) or not name:
        return None
    return await session.kube.find(POSTGRESQLS.whole().at(invocation.namespace_of(obj, session.namespace), name))


def _new(document: Document, stored: Mapping[str, Any], config: OperatorConfiguration | None) -> Findings:
    """A running cluster keeps what no new one could have: faults that it has already become remarks."""
    found = findings(document, config, created=True)
    before = findings(Document(stored, {}), config, created=True)
    former = (*before.faults, *before.skipped)
    known = tuple(fault for fault in (*found.faults, *found.skipped) if fault in former)
    new, skipped = (tuple(fault for fault in one if fault not in former) for one in (found.faults, found.skipped))
    return Findings(new, (*known, *found.remarks), found.notes, skipped)


def _complete(session: Session, obj: Mapping[str, Any], invocation: Invocation) -> dict[str, Any]:
    """As it is sent: with its namespace, and without the server's own fields."""
    manifest = as_written(obj)
    if resource_of(str(obj["kind"])).namespaced:
        manifest["metadata"]["namespace"] = invocation.namespace_of(obj, session.namespace)
    return manifest


async def _shown(session: Session, manifest: dict[str, Any]) -> dict[str, Any]:
    """The manifest, once a person has seen what it brings. Ends the command when he does not want it."""
    from pgherd.cli.plan import PlanOptions, preview_one

    namespace, name = manifest["metadata"]["namespace"], manifest["metadata"]["name"]
    ref = POSTGRESQLS.whole().at(namespace, name)
    current = await session.kube.find(ref)
    try:
        is_noticed = bool((await preview_one(Session(session.kube, namespace), manifest, PlanOptions()))["impacts"])
    except PgherdError as error:
        note(f"what this brings cannot be foretold: {error}", style="yellow")
        is_noticed = True  # it may be
    if current is None:
        return manifest
    if is_noticed:
        confirm(f"Apply it to {namespace}/{name} on {session.server}?", yes=False)
    version = {"resourceVersion": await present_version(session.kube, ref, current)}
    return {**manifest, "metadata": {**manifest["metadata"], **version}}


async def _send(session: Session, manifest: Mapping[str, Any], options: ApplyOptions) -> None:
    resource = resource_of(str(manifest["kind"])).whole()
    ref = resource.of(manifest)
    before = await session.kube.find(ref)
    after = await send(session.kube, manifest, force_conflicts=options.force_conflicts, dry_run=options.dry_run)
    changes = differences(resource.kind, before, after) if before else []
    done = "created" if before is None else "configured" if changes else "unchanged"
    say(f"{ref.resource}/{ref.name} {done}{' (dry run)' if options.dry_run else ''}")
    if options.dry_run:
        for change in changes:
            say(f"  {change}")
