"""Edits the manifest's section and follows the reports of the primary. The check and the comparison run in its pod."""

from __future__ import annotations

import asyncio
from collections.abc import Collection, Mapping, Sequence
from contextlib import nullcontext, suppress
from functools import partial
from typing import Any

from pgherd.act.jobs import submit
from pgherd.api.types import ROLE_NAME
from pgherd.cli import output
from pgherd.cli.invocation import confirm
from pgherd.cli.operator_delay import reporting_delays
from pgherd.cli.polling import on_interrupt, until
from pgherd.cli.psql import primary
from pgherd.cli.transfer import applications
from pgherd.cli.transfer.options import TransferOptions, request_for, require_no_obstacles
from pgherd.client.objects import Object
from pgherd.client.operations import requests
from pgherd.client.session import Session
from pgherd.client.views.members import read_members
from pgherd.client.views.overview import find
from pgherd.desired.redirect import Route, logins
from pgherd.errors import AlreadyExists, Overloaded, PgherdError, Unreachable
from pgherd.facts.jobs import URL, job_report
from pgherd.facts.operations import PostgresOperation
from pgherd.facts.secret import Secret
from pgherd.kube.resources import PODS, POSTGRES_OPERATIONS, POSTGRESQLS, SECRETS, Ref
from pgherd.plan.operations.transfer import has_switched, transfer_id
from pgjobs import CHECK_TRANSFER, COMPARE_TRANSFER, TRANSFER, Phase, Report, transfer_request

TAKEN_UP_WITHIN = 60.0
PER_USER = 0.1
"""Further seconds for each user, whose Secret the operator may create first."""
CHECKED_WITHIN, COMPARED_WITHIN = 600.0, 86400.0
PAUSE = 0.5
NEEDS_USER = (Phase.BLOCKED, Phase.PAUSED, Phase.REFUSED, Phase.UNSTARTED)
QUESTIONS = {
    "switch": "Move the writes to the target? The source becomes read-only, and its sessions are closed. {effect}",
    "back": "Return the writes to the source? No rows are lost. Sessions are disconnected, and writes pause briefly.",
    "confirm": "Finish the {direction}? There will be no way back, and the source stays read-only.",
    "cancel": "Cancel the {direction}? The copy is dropped, and the source stays as it is.",
}


class Move:
    """One command's view of a cluster's import or export. ``said`` are notes that it has already printed."""

    def __init__(self, session: Session, resource: Object, options: TransferOptions, said: Collection[str]) -> None:
        self._session, self._options, self._said = session, options, said
        self._name, self._action = resource["metadata"]["name"], options.direction.capitalize()
        self._id = transfer_id(resource["metadata"]["uid"], self._action)
        self._own_secret = f"{self._name}-{options.direction}"
        self.command = f"pgherd {options.direction} {self._name}"
        self.section: dict[str, Any] | None = resource["spec"].get(options.direction)

    async def start(self, url: Secret | None) -> None:
        """Check, write the section, and follow until nothing is left to wait for."""
        if self.section is None:
            hidden = await self.check(url)
            question = f"Start the {self._options.direction} of {self._name} on {self._session.server}?"
            confirm(f"{question} The source keeps taking writes.", yes=self._options.yes)
            await self._add_users(hidden)
        await self._label(url, is_checked=self.section is None)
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
        url = url or await self._stored_url()
        apps = await applications.secrets_of(self._session, self._name, self._options.app_secrets)
        route = partial(Route.of, self._options.direction, self._session.namespace, self._name, url)
        known = [login for secret in apps for login in logins(secret, route({}))]
        findings = await self._run(CHECK_TRANSFER, url, CHECKED_WITHIN, known)
        moved = findings["databases"]
        obstacles, notes = applications.findings(apps if moved else (), route(moved), self._name)
        notes = [note for note in (*findings["notes"], *notes) if note not in self._said]
        require_no_obstacles(self._name, self._options, [*findings["obstacles"], *obstacles], notes)
        return dict(findings["logins"])

    async def compare(self) -> None:
        found = (await self._run(COMPARE_TRANSFER, await self._stored_url(), COMPARED_WITHIN))["tables"]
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
        is_switched = has_switched(operation)
        if mode == "cancel" and (is_switched or self._wanted().get("stage") == "switch"):
            raise PgherdError(f"the switch has been requested. To fix: {self.command} --back, or --confirm")
        if mode in ("back", "confirm") and not is_switched:
            raise PgherdError(f"the writes have not moved yet. To fix: {self.command} --switch, or --cancel")
        is_dump = self._wanted().get("method") == "dump"
        effect = "Writes stop for the whole copy." if is_dump else "Writes pause for a few seconds."
        if not self._wanted().get("wayBack"):
            effect += " There is no way back without --way-back."
        await self._label(None, is_checked=False)
        moves = mode == "back" or (mode == "switch" and not is_switched)
        apps = await applications.secrets_of(self._session, self._name) if moves else []
        readers = await applications.readers(self._session, apps)
        restarts = f" These Deployments restart: {', '.join(readers)}." if readers else ""
        confirm(QUESTIONS[mode].format(direction=direction, effect=effect) + restarts, yes=self._options.yes)
        if mode == "switch" and not is_switched:
            # Without a stage, the request is the same, and the worker keeps running.
            stage = {"stage": "follow"} if "stage" in self._wanted() else {}
            await self._write({**self._wanted(), **stage})
            await self._follow(("ready", "switched"))
        if mode in ("switch", "back"):
            await self._write({**self._wanted(), "stage": mode})
            try:
                with on_interrupt("afterwards, restart the applications") if apps else nullcontext():
                    report = await self._follow(("switched",) if mode == "switch" else ())
            except PgherdError:
                await self._write({**self._wanted(), "stage": "follow" if mode == "switch" else "switch"})
                with suppress(PgherdError):
                    await self._follow(None)
                raise
            for secret in apps:
                output.say(f"Secret {secret.metadata.name} leads to the {'source' if mode == 'back' else 'target'}")
            await applications.restart(self._session, readers)
            if report.phase == "switched":
                output.say(f"{report.message}\nnext: {self.command} --confirm")
                return
        await self._write(None)
        await self.finish(operation)

    async def finish(self, operation: PostgresOperation | None = None) -> None:
        """Wait for the cleanup, then delete the Secret that this command has created."""
        operation = operation or await self.operation()
        message = ""
        async with reporting_delays(self._session, self._name):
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
        return self._options.edit.applied_to({"secretName": self._own_secret, **(self.section or {})})

    def _request(self, section: Mapping[str, Any] | None, operation_uid: str = "") -> dict[str, Any]:
        return request_for(self._options.direction, self._id, section, operation_uid)

    async def _write(self, section: dict[str, Any] | None) -> None:
        self._request(section)
        removed = dict.fromkeys(self.section or ())
        patch = {"spec": {self._options.direction: section and removed | section}}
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

    async def _label(self, url: Secret | None, *, is_checked: bool) -> None:
        """Allow the operator to redirect the Secrets of ``--app-secret``."""
        await applications.label(self._session, None, self._options.released_secrets)
        if not self._options.app_secrets:
            return
        if (operation := await self.operation()) and has_switched(operation):
            raise PgherdError("--app-secret comes too late, because the writes have moved. To fix: edit the Secret")
        if not is_checked:
            await self.check(url)
        await applications.label(self._session, self._name, self._options.app_secrets)

    async def _stored_url(self) -> Secret:
        secret = await self._session.kube.get(SECRETS.at(self._session.namespace, self._wanted()["secretName"]))
        return secret.data.get(URL, Secret(""))

    async def _add_users(self, hidden: Mapping[str, list[str]]) -> None:
        """Let the operator give new passwords to the roles whose passwords the source hides. Name the others."""
        # A dot would name a namespace.
        users = {role: flags for role, flags in hidden.items() if ROLE_NAME.fullmatch(role) and "." not in role}
        is_import = self._options.direction == "import"
        for role in sorted(hidden.keys() - users.keys() if is_import else hidden):
            quoted = '"' + role.replace('"', '""') + '"'
            fix = f"before the switch, run in psql at the target: \\password {quoted}"
            output.note(f"the role {role} gets no password. To fix: {fix}", style="yellow")
        if users and is_import:
            flags = {
                role: [flag for flag in users[role] if flag == "NOINHERIT" or not flag.startswith("NO")]
                for role in users
            }
            patch = {"spec": {"users": flags}}
            await self._session.kube.patch(POSTGRESQLS.at(self._session.namespace, self._name), patch)
            output.say(f"added to spec.users, with new passwords in their Secrets: {', '.join(users)}")

    async def _run(self, kind: str, url: Secret, seconds: float, known: Sequence[Sequence[str]] = ()) -> Any:
        """Submit a query with the ``known`` logins of applications, and return its result."""
        session = self._session
        arguments = {**self._request(self._wanted()), "url": url.reveal().strip(), "logins": known}
        leader = await primary(session, self._name, await read_members(session, self._name))
        return await submit(
            session.kube, PODS.at(session.namespace, leader), transfer_request(kind, arguments), seconds
        )

    async def _follow(self, goals: Collection[str] | None) -> Report:
        """Print the reports on the current section until one has a phase of ``goals``, or any phase for None."""
        async with reporting_delays(self._session, self._name):
            return await self._print_reports(goals)

    async def _print_reports(self, goals: Collection[str] | None) -> Report:
        users = 0
        with suppress(Unreachable, Overloaded):
            users = len((await find(self._session, self._name))["spec"].get("users") or ())
        late = f"no operator has started the {self._options.direction}. To fix: pgherd status {self._name}"
        operation, message = await until(self.operation, TAKEN_UP_WITHIN + users * PER_USER, late), ""
        token = self._request(self.section, operation.metadata.uid)["token"]
        with on_interrupt(f"the {self._options.direction} continues without this command; {self.command} shows it"):
            while True:
                report = None
                with suppress(Unreachable, Overloaded):
                    operation = await self._session.kube.get(self._ref(operation))
                    report = await self._report(token)
                if operation.is_finished:
                    return Report(id=token, phase=Phase.DONE, message=operation.status.message)
                if report is not None and (goals is None or report.phase in goals):
                    if report.phase != "switched" or has_switched(operation):
                        return report
                elif report is not None and report.phase in NEEDS_USER:
                    raise PgherdError(report.message)
                elif (said := report.message if report else operation.status.message) != message:
                    message = said
                    if (report is not None and report.phase != "done") or operation.status.phase == "Pending":
                        output.note(f"  {message}")
                await asyncio.sleep(PAUSE)

    async def _report(self, token: str) -> Report | None:
        members = await read_members(self._session, self._name, ask_patroni=False)
        leader = members.leader.name if members.leader else ""
        pod = next((pod for pod in members.pods if pod.metadata.name == leader), None)
        return job_report(pod.metadata.annotations, TRANSFER, token) if pod is not None else None
