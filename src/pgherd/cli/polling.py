"""Polls the API server, with deadlines and progress messages.

Ctrl-C stops the command but not the work that it requested, so an interrupted command says what is still running.
"""

from __future__ import annotations

import asyncio
import signal
import textwrap
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from contextlib import asynccontextmanager, contextmanager, suppress
from typing import TypeVar

from pgherd.cli.operator_delay import reporting_delays
from pgherd.cli.output import note
from pgherd.client.objects import Object, conditions_of
from pgherd.client.session import Session
from pgherd.client.views.members import read_members
from pgherd.client.views.overview import find
from pgherd.client.waiting import attempts
from pgherd.conditions.details import details_of
from pgherd.errors import Overloaded, PgherdError, TimedOut, Unreachable
from pgjobs.values import SHORT_REPLAY

T = TypeVar("T")

SHORT_PAUSE, PAUSE, LONG_PAUSE = 0.1, 0.3, 1.0
LATE_BY = 0.01
"""The share of a wait by which polling may prolong it."""


def pause_since(began: float, shortest: float, longest: float) -> float:
    """Return the seconds until the next poll of a wait that began at this monotonic time. They grow with the wait."""
    return min(longest, max(shortest, LATE_BY * (time.monotonic() - began)))


async def until(poll: Callable[[], Awaitable[T | None]], seconds: float, otherwise: str, pause: float = PAUSE) -> T:
    """Poll until the result is not None. Raises PgherdError with ``otherwise`` on timeout.

    An unreachable or overloaded server is retried.
    """
    trouble = ""
    async for _ in attempts(seconds, pause):
        try:
            if (answer := await poll()) is not None:
                return answer
            trouble = ""
        except (Unreachable, Overloaded) as error:
            trouble = f" ({error})"
    raise PgherdError(f"{otherwise}{trouble}")


async def report_until(
    session: Session, cluster: str, reached: Callable[[], Awaitable[bool]], *, patience: float = 0
) -> None:
    """Print the progress of the operator and the members until ``reached`` is true.

    In the first ``patience`` seconds, it does not say what is held back. There is no timeout. Raises PgherdError if the
    cluster's data cannot be restored.
    """
    async with reporting_delays(session, cluster):
        await _report_until(session, cluster, reached, time.monotonic() + patience)


async def _report_until(
    session: Session, cluster: str, reached: Callable[[], Awaitable[bool]], patient_until: float
) -> None:
    said: set[str] = set()
    began = time.monotonic()
    while True:
        present: set[str] = set()
        with suppress(Unreachable, Overloaded):
            if await reached():
                _warn_of_missing_files(await find(session, cluster))
                return
            conditions = conditions_of(await find(session, cluster))
            if SHORT_REPLAY in (problem := conditions.get("Ready", {}).get("message", "")):
                raise PgherdError(f"{cluster}: {problem}")
            progressing = conditions.get("Progressing", {})
            members = (await read_members(session, cluster, ask_patroni=False)).rows
            message = progressing.get("message")
            if progressing.get("reason") == "Creating":
                message = textwrap.shorten(message or "", 200, placeholder=" …")  # it lists each new object
            if progressing.get("reason") == "Blocked" and time.monotonic() < patient_until:
                message = ""
            present = {str(message or ""), *(f"{row.name}: {row.copying}" for row in members if row.copying)} - {""}
        for line in sorted(present - said):
            note(f"  {line}")
        said = present or said
        await asyncio.sleep(pause_since(began, PAUSE, LONG_PAUSE))


def _warn_of_missing_files(resource: Object) -> None:
    """Repeat the status's warning if restored data needs an extension or a library that the image lacks."""
    if warning := details_of(conditions_of(resource).values(), "ConfigurationValid").missing_files:
        note(f"warning: {warning}", style="yellow")


async def is_ready(session: Session, cluster: str) -> bool:
    """True if its primary is up, with the roles and databases of its manifest."""
    return conditions_of(await find(session, cluster)).get("Ready", {}).get("status") == "True"


def cancel_at_sigterm() -> None:
    """Let this task clean up as after Ctrl-C, when a CI system or a kubelet stops the command."""
    if task := asyncio.current_task():
        asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, task.cancel)


@asynccontextmanager
async def time_limit(seconds: float | None) -> AsyncIterator[None]:
    """Interrupt the block as Ctrl-C does, and raise TimedOut. Ask questions before it, or their time would count."""
    limit = asyncio.timeout(seconds)
    try:
        async with limit:
            yield
    except TimeoutError:
        if not limit.expired():
            raise
        raise TimedOut(f"stopped waiting after {seconds:g} s. To wait longer, raise --timeout") from None


@contextmanager
def on_interrupt(sentence: str, ended_by: type[BaseException] = asyncio.CancelledError) -> Iterator[None]:
    """Print the sentence if ``ended_by`` aborts the block. By default, that is an interrupt by the user."""
    try:
        yield
    except ended_by:
        note(sentence, style="yellow")
        raise
