"""Starts an import or export, changes its options, and passes decisions to :mod:`pgherd.client.transfers`."""

from __future__ import annotations

from collections.abc import AsyncIterator, Collection, Mapping
from contextlib import asynccontextmanager

from pgherd.api.types import ROLE_NAME
from pgherd.cli import output
from pgherd.cli.invocation import confirm
from pgherd.cli.operator_delay import reporting_delays
from pgherd.cli.polling import on_interrupt, time_limit, until
from pgherd.cli.transfer import differences, queries, stored_url
from pgherd.cli.transfer.options import TransferOptions
from pgherd.client.manifests.edit import ManifestEdit
from pgherd.client.session import Session
from pgherd.client.transfers import applications, decisions, manifest
from pgherd.client.transfers.section import Section
from pgherd.client.transfers.state import TAKEN_UP_WITHIN, State, Stopped, Watch, read_state
from pgherd.errors import PgherdError
from pgherd.facts.secret import Secret
from pgjobs import Phase
from pgjobs.keys import ADDED_USERS
from pgjobs.sql_quoting import identifier


class Move:
    """One command's work on a cluster's import or export. ``said`` are notes that it has already printed."""

    def __init__(self, session: Session, state: State, options: TransferOptions, said: Collection[str]) -> None:
        self._session = session
        self._state = state
        self._options = options
        self._said = said

    async def check(self, url: Secret | None) -> queries.Checked:
        """Check what the options would start or change. Raises PgherdError if there are obstacles."""
        state = self._state
        if url is not None:
            self._require_no_cleanup()
        if url is not None and self._is_new:
            section = self._new_section()
        else:
            section = manifest.edited(state, self._options.edit)
            if url is not None:
                await stored_url.require_same_transfer(self._session, state, section, url)
        url = url or await stored_url.read(self._session, state)
        return await queries.check(self._session, state, section, url, self._options, self._said)

    async def start(self, url: Secret | None) -> None:
        """Start the transfer or change it, and follow until nothing is left to wait for."""
        if url is not None:
            self._require_no_cleanup()
        if url is not None and self._is_new:
            await self._begin(url)
        elif self._state.is_complete or (self._state.section is None and self._state.operation is None):
            raise PgherdError(decisions.refusal(self._state, "switch"))
        elif not self._state.is_ending:
            self._announce(manifest.edited(self._state, self._options.edit))
            await self._update(url)
            self._state = await manifest.edit(self._session, self._state, self._options.edit)
        watch = Watch(self._session, self._state, _progress)
        async with self._waiting():
            if self._state.is_ending:
                output.say(await decisions.finish(self._session, watch))
                return
            await watch.until_begun()
            state = await watch.until_phase(Phase.READY, Phase.SWITCHED)
        if state.report is None:
            output.say(watch.result.status.message if watch.result is not None else "the operation was deleted")
            return
        output.say(state.report.message)
        if state.is_switched or not differences.print_reported(state):
            output.say(f"next: {state.command} {'--confirm' if state.is_switched else '--switch'}")

    async def decide(self, url: Secret | None) -> None:
        """Switch, return, confirm, cancel or abandon."""
        session = self._session
        state = self._state
        options = self._options
        if reason := decisions.refusal(state, options.mode):
            raise PgherdError(reason)
        if options.mode in ("switch", "back"):
            await self._update(url)
        elif url is not None:
            await stored_url.replace(session, state, state.section or {}, url)
        decision = await decisions.prepare(session, state.name, state.direction, options.mode, options.edit)
        if decision.warning:
            output.warn(decision.warning)
        confirm(decision.question, yes=options.yes)
        restarts = "; afterwards, restart the applications" if decision.secrets else ""
        async with self._waiting(restarts):
            output.say(await decisions.carry_out(session, decision, _progress))

    @property
    def _is_new(self) -> bool:
        return self._state.section is None or self._state.is_complete

    def _new_section(self) -> Section:
        """Build the section from the options. Nothing is taken from the section of a completed transfer."""
        return self._options.edit.applied_to({"secretName": self._state.own_secret})

    def _announce(self, section: Section) -> None:
        manifest.edit_of(self._session, self._state, section).announce(output.warn)

    def _require_no_cleanup(self) -> None:
        state = self._state
        if state.is_ending or state.has_returned:
            fix = f"wait for it with {state.command}, then repeat this command"
            raise PgherdError(f"the previous {state.direction} of {state.name} is being cleaned up. To fix: {fix}")

    async def _begin(self, url: Secret) -> None:
        session = self._session
        state = self._state
        checked = await self.check(url)
        self._announce(self._new_section())
        question = f"Start the {state.direction} of {state.name} on {session.server}?"
        confirm(f"{question} The source keeps taking writes.", yes=self._options.yes)
        if state.is_complete:
            await manifest.write(session, state, lambda now: None if now.is_complete else now.section)

        async def is_free() -> bool | None:
            now = await read_state(session, state.name, state.direction)
            if now.section is not None or now.operation is not None:
                raise PgherdError(f"another {state.direction} of {state.name} has begun. To see it: {state.command}")
            return None if now.is_complete else True

        await until(is_free, TAKEN_UP_WITHIN, f"no operator has answered. To fix: pgherd status {state.name}")
        added = await self._add_users(checked.hidden)
        await self._label(checked)
        await stored_url.store(session, state.own_secret, url, {ADDED_USERS: ",".join(added)})
        self._state = await manifest.write(session, state, lambda _: self._new_section())

    async def _update(self, url: Secret | None) -> None:
        """Store the URL and label the Secrets. What a check can refuse is checked before it gets into the manifest."""
        session = self._session
        state = self._state
        options = self._options
        section = manifest.edited(state, options.edit)
        if (options.app_secrets or options.released_secrets) and state.is_switched:
            raise PgherdError("--app-secret comes too late, because the writes have moved. To fix: edit the Secret")
        if url is not None:
            await stored_url.replace(session, state, section, url)
        await applications.release(session, await applications.named(session, options.released_secrets))
        adds_way_back = section.get("wayBack") and not (state.section or {}).get("wayBack")
        is_switch = options.mode == "switch" and not state.is_switched
        if options.app_secrets or adds_way_back or (is_switch and await queries.has_unknown_database(session, state)):
            await self._label(await self.check(None))

    async def _label(self, checked: queries.Checked) -> None:
        await applications.label(self._session, self._state.name, checked.secrets)

    @asynccontextmanager
    async def _waiting(self, advice: str = "") -> AsyncIterator[None]:
        state = self._state
        try:
            async with time_limit(self._options.timeout), reporting_delays(self._session, state.name):
                with on_interrupt(
                    f"the {state.direction} continues without this command; {state.command} shows it{advice}"
                ):
                    yield
        except Stopped as stop:
            differences.print_reported(stop.state, "--switch" if stop.state.stage == "switch" else "")
            raise

    async def _add_users(self, hidden: Mapping[str, list[str]]) -> list[str]:
        """Let the operator give new passwords to the roles whose passwords the source hides. Name the others."""
        # A dot would name a namespace.
        users = {role: flags for role, flags in hidden.items() if ROLE_NAME.fullmatch(role) and "." not in role}
        is_import = self._options.direction == "import"
        for role in sorted(hidden.keys() - users.keys() if is_import else hidden):
            fix = f"before the switch, run in psql at the target: \\password {identifier(role)}"
            output.note(f"the role {role} gets no password. To fix: {fix}", style="yellow")
        if not (users and is_import):
            return []
        flags = {
            role: [flag for flag in users[role] if flag == "NOINHERIT" or not flag.startswith("NO")] for role in users
        }
        edit = ManifestEdit(self._session, self._state.resource, {"spec": {"users": flags}})
        edit.announce(output.warn)
        await edit.send()
        output.say(f"added to spec.users, with new passwords in their Secrets: {', '.join(users)}")
        return list(users)


def _progress(message: str) -> None:
    output.note(f"  {message}")
