"""``pgherd import`` and ``pgherd export``: edit the manifest's section and follow the reports of the primary.

The operator does the work, so the command can be interrupted at any time. Only the check and the comparison run
directly in the pod. The password is never an argument of any process: it goes to a Secret, or to standard input.
"""

from __future__ import annotations

import asyncio
import json
import os
import sys
from collections.abc import Collection, Mapping
from contextlib import suppress
from dataclasses import dataclass
from typing import Any
from urllib.parse import parse_qs, quote, urlsplit

import typer
from pydantic import ValidationError

from pgherd.api.manifest.transfer import Transfer
from pgherd.api.types import ROLE_NAME
from pgherd.cli import output
from pgherd.cli.invocation import Invocation, confirm
from pgherd.cli.polling import on_interrupt, until
from pgherd.cli.psql import primary
from pgherd.client.objects import Object
from pgherd.client.operations import requests
from pgherd.client.session import Session
from pgherd.client.views.members import read_members
from pgherd.client.views.overview import find
from pgherd.errors import AlreadyExists, Overloaded, PgherdError, Unreachable
from pgherd.facts.operations import PostgresOperation
from pgherd.facts.secret import Secret
from pgherd.facts.transfers import PROGRAM, UNSTARTED, URL, TransferReport, failure_of, transfer_report
from pgherd.kube.execute import Command, execute
from pgherd.kube.resources import PODS, POSTGRES_OPERATIONS, POSTGRESQLS, SECRETS, Ref
from pgherd.plan.operations.transfer import request_of, transfer_id

TAKEN_UP_WITHIN = 60.0
CHECKED_WITHIN, COMPARED_WITHIN = 600.0, 86400.0
PAUSE = 0.5
NEEDS_USER = ("blocked", "paused", "refused", UNSTARTED)
QUESTIONS = {
    "switch": "Move the writes to the target? The source becomes read-only, and its sessions are disconnected. {pause}",
    "back": "Return the writes to the source? No rows are lost. Sessions are disconnected, and writes pause briefly.",
    "confirm": "Finish the {direction}? There will be no way back, and the source stays read-only.",
    "cancel": "Cancel the {direction}? The copy is dropped, and the source stays as it is.",
}


@dataclass(frozen=True)
class TransferOptions:
    """``mode`` is one of the flags such as ``switch``, or empty. ``fields`` are those of the manifest's section."""

    direction: str
    mode: str
    url: str
    fields: Mapping[str, object]
    yes: bool


async def transfer(invocation: Invocation, name: str, options: TransferOptions) -> None:
    """Start, advance or show the transfer. Raises PgherdError if it needs a fix."""
    url = with_password(options.url) if options.url else None
    async with invocation.session() as session:
        move = _Move(session, await find(session, name), options)
        if move.section is None and options.mode in ("", "cancel") and url is None and await move.operation():
            await move.finish()  # the section is gone, but the cleanup has not ended
        elif move.section is None and (url is None or options.mode not in ("", "check")):
            option = "--from" if options.direction == "import" else "--to"
            raise PgherdError(f"{name} has no {options.direction}. To start one: {move.command} {option} URL")
        elif options.mode == "check":
            await move.check(url)
            output.say("no obstacles")
        elif options.mode == "compare":
            await move.compare()
        elif options.mode:
            if url is not None:
                raise PgherdError(f"--{options.mode} takes no URL. To change it: {move.command} with only the URL")
            await move.advance()
        else:
            await move.start(url)


def with_password(url: str) -> Secret:
    """Add the password from the environment or the terminal. Errors never quote the URL."""
    try:
        parts = urlsplit(url)
        is_complete = (
            parts.scheme in ("postgres", "postgresql") and parts.username and parts.hostname and parts.port != 0
        )
    except ValueError:
        is_complete = False
    if not is_complete:
        raise PgherdError("the URL is incomplete. To fix: write it as postgresql://USER@HOST:PORT/DATABASE")
    if parts.password is not None or "password" in parse_qs(parts.query):
        fix = "remove it, and set PGPASSWORD or answer the prompt"
        raise PgherdError(f"the URL contains a password, which other users can see in the process list. To fix: {fix}")
    password = os.environ.get("PGPASSWORD", "")
    if not password:
        if not sys.stdin.isatty():
            raise PgherdError("no terminal to ask for the password. To fix: set PGPASSWORD")
        password = typer.prompt(f"Password of {parts.username} at {parts.hostname}", hide_input=True, err=True)
    user, _, place = parts.netloc.rpartition("@")
    login = f"{user.replace('@', '%40')}:{quote(password, safe='')}"
    return Secret(parts._replace(netloc=f"{login}@{place}").geturl())


class _Move:
    """One command's view of a cluster's import or export."""

    def __init__(self, session: Session, resource: Object, options: TransferOptions) -> None:
        self._session, self._resource, self._options = session, resource, options
        self._name, self._action = resource["metadata"]["name"], options.direction.capitalize()
        self._id = transfer_id(resource["metadata"]["uid"], self._action)
        self._own_secret = f"{self._name}-{options.direction}"
        self.command = f"pgherd {options.direction} {self._name}"
        self.section: dict[str, Any] | None = resource["spec"].get(options.direction)

    async def start(self, url: Secret | None) -> None:
        """Check, write the section, and follow until nothing is left to wait for."""
        if self.section is None:
            logins = await self.check(url)
            question = f"Start the {self._options.direction} of {self._name} on {self._session.server}?"
            confirm(f"{question} The source keeps taking writes.", yes=self._options.yes)
            await self._add_users(logins)
        wanted = self._wanted()
        if url is not None:
            await self._store(wanted["secretName"], url)
        if wanted != self.section:
            await self._write(wanted)
        report = await self._follow(("ready", "switched"))
        following = {"ready": "--switch", "switched": "--confirm"}.get(report.phase)
        output.say(report.message + (f"\nnext: {self.command} {following}" if following else ""))

    async def check(self, url: Secret | None) -> Mapping[str, list[str]]:
        """Print the findings, and return the roles without a password. Raises PgherdError if there are obstacles."""
        findings = await self._run("check", url, CHECKED_WITHIN)
        for note in findings["notes"]:
            output.say(note)
        if obstacles := findings["obstacles"]:
            listed = "".join(f"\n  {obstacle}" for obstacle in obstacles)
            raise PgherdError(f"the {self._options.direction} of {self._name} is not possible yet:{listed}")
        return dict(findings["logins"])

    async def compare(self) -> None:
        found = (await self._run("compare", None, COMPARED_WITHIN))["tables"]
        results = [one["difference"] or ("too busy to compare" if one["rows"] is None else "equal") for one in found]
        rows = [(one["database"], one["table"], one["rows"], said) for one, said in zip(found, results, strict=True)]
        output.table(("DATABASE", "TABLE", "ROWS", "RESULT"), rows)
        if differing := sum(bool(one["difference"]) for one in found):
            raise PgherdError(f"tables that differ: {differing}. Before the switch, they are copied again")

    async def advance(self) -> None:
        """Request the stage of the mode. If the switch or the return fails, the request is withdrawn."""
        mode, direction = self._options.mode, self._options.direction
        operation = await self.operation()
        if operation is None:
            raise PgherdError(f"no {direction} of {self._name} is running. If it is complete, remove spec.{direction}")
        has_switched = operation.step("switched") is not None
        if mode == "cancel" and (has_switched or self._wanted().get("stage") == "switch"):
            raise PgherdError(f"the switch has been requested. To fix: {self.command} --back, or --confirm")
        if mode in ("back", "confirm") and not has_switched:
            raise PgherdError(f"the writes have not moved yet. To fix: {self.command} --switch, or --cancel")
        is_dump = self._wanted().get("method") == "dump"
        pause = "Writes stop for the whole copy." if is_dump else "Writes pause for a few seconds."
        confirm(QUESTIONS[mode].format(direction=direction, pause=pause), yes=self._options.yes)
        if mode == "switch" and not has_switched:
            await self._write({**self._wanted(), "stage": "follow"})
            await self._follow(("ready", "switched"))
        if mode in ("switch", "back"):
            await self._write({**self._wanted(), "stage": mode})
            try:
                report = await self._follow(("switched",) if mode == "switch" else ())
            except PgherdError:
                await self._write({**self._wanted(), "stage": "follow" if mode == "switch" else "switch"})
                with suppress(PgherdError):
                    await self._follow(None)
                raise
            if report.phase == "switched":
                output.say(f"{report.message}\nnext: {self.command} --confirm")
                return
        await self._write(None)
        await self.finish(operation)

    async def finish(self, operation: PostgresOperation | None = None) -> None:
        """Wait for the cleanup, then delete the Secret that this command has created."""
        operation = operation or await self.operation()
        message = ""
        with on_interrupt(f"the cleanup continues without this command; {self.command} shows it"):
            while operation is not None and not operation.is_finished:
                if operation.status.message != message and message:
                    output.note(f"  {operation.status.message}")
                message = operation.status.message
                await asyncio.sleep(PAUSE)
                with suppress(Unreachable, Overloaded):
                    operation = await self._session.kube.find(self._ref(operation))
        if operation is not None and operation.spec.arguments.get("secretName") == self._own_secret:
            await self._session.kube.delete(SECRETS.at(self._session.namespace, self._own_secret))
        output.say(operation.status.message if operation is not None else "the operation was deleted")

    async def operation(self) -> PostgresOperation | None:
        """Return the unfinished operation."""
        operations = await requests.of_cluster(self._session, self._name)
        return next((one for one in operations if one.spec.action == self._action and not one.is_finished), None)

    def _ref(self, operation: PostgresOperation) -> Ref[PostgresOperation]:
        return POSTGRES_OPERATIONS.at(self._session.namespace, operation.metadata.name)

    def _wanted(self) -> dict[str, Any]:
        return {"secretName": self._own_secret, **(self.section or {}), **self._options.fields}

    def _request(self, section: Mapping[str, Any] | None, operation_uid: str = "") -> dict[str, Any]:
        try:
            parsed = Transfer.model_validate(section) if section is not None else None
        except ValidationError as error:
            first = error.errors()[0]
            place = ".".join(map(str, ("spec", self._options.direction, *first["loc"])))
            raise PgherdError(f"{place}: {first['msg']}") from None
        return request_of(self._action, self._id, parsed, operation_uid)

    async def _write(self, section: dict[str, Any] | None) -> None:
        self._request(section)
        patch = {"spec": {self._options.direction: section}}
        await self._session.kube.patch(POSTGRESQLS.at(self._session.namespace, self._name), patch)
        self.section = section

    async def _store(self, name: str, url: Secret) -> None:
        metadata = {"name": name, "namespace": self._session.namespace}
        secret = {"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "stringData": {URL: url.reveal()}}
        try:
            await self._session.kube.create(SECRETS, secret)
        except AlreadyExists:
            await self._session.kube.patch(
                SECRETS.at(self._session.namespace, name), {"stringData": secret["stringData"]}
            )

    async def _add_users(self, logins: Mapping[str, list[str]]) -> None:
        """Let the operator give new passwords to the roles whose passwords the source hides."""
        # A dot would name a namespace.
        users = {role: flags for role, flags in logins.items() if ROLE_NAME.fullmatch(role) and "." not in role}
        if users and self._options.direction == "import":
            flags = {
                role: [flag for flag in users[role] if flag == "NOINHERIT" or not flag.startswith("NO")]
                for role in users
            }
            patch = {"spec": {"users": flags}}
            await self._session.kube.patch(POSTGRESQLS.at(self._session.namespace, self._name), patch)
            output.say(f"added to spec.users, with new passwords in their Secrets: {', '.join(users)}")

    async def _run(self, mode: str, url: Secret | None, seconds: float) -> Any:
        """Run the pod's command, and return its result."""
        session, wanted = self._session, self._wanted()
        request = self._request(wanted)
        if url is None:
            url = (await session.kube.get(SECRETS.at(session.namespace, wanted["secretName"]))).data.get(URL)
        stdin = json.dumps({**request, "url": url.reveal().strip() if url else ""}).encode()
        leader = await primary(session, self._name, await read_members(session, self._name))
        command = Command([*PROGRAM, mode], "postgres", stdin, timeout=seconds)
        done = await execute(session.kube, PODS.at(session.namespace, leader), command)
        if done.exit_code:
            raise PgherdError(failure_of(done.exit_code, done.stderr))
        return json.loads(done.stdout)

    async def _follow(self, goals: Collection[str] | None) -> TransferReport:
        """Print the reports on the current section until one has a phase of ``goals``, or any phase for None."""
        late = f"no operator has started the {self._options.direction}. To fix: pgherd status {self._name}"
        operation, message = await until(self.operation, TAKEN_UP_WITHIN, late), ""
        token = self._request(self.section, operation.metadata.uid)["token"]
        with on_interrupt(f"the {self._options.direction} continues without this command; {self.command} shows it"):
            while True:
                report = None
                with suppress(Unreachable, Overloaded):
                    operation = await self._session.kube.get(self._ref(operation))
                    report = await self._report(token)
                if operation.is_finished:
                    return TransferReport(phase="done", message=operation.status.message)
                if report is not None and (goals is None or report.phase in goals):
                    if report.phase != "switched" or (await self._session.kube.get(self._ref(operation))).step(
                        "switched"
                    ):
                        return report
                elif report is not None and report.phase in NEEDS_USER:
                    raise PgherdError(report.message)
                elif (said := report.message if report else operation.status.message) != message:
                    message = said
                    if (report is not None and report.phase != "done") or operation.status.phase == "Pending":
                        output.note(f"  {message}")
                await asyncio.sleep(PAUSE)

    async def _report(self, token: str) -> TransferReport | None:
        members = await read_members(self._session, self._name, ask_patroni=False)
        leader = members.leader.name if members.leader else ""
        pod = next((pod for pod in members.pods if pod.metadata.name == leader), None)
        return transfer_report(pod.metadata.annotations, token) if pod is not None else None
