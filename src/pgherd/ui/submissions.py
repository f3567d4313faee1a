"""Makes a repeated form harmless, such as the second request of a double click.

Each rendering of a form carries a new key. Two requests with the same user, address, key and fields are one
*submission*: its handler runs once, and both get its answer. This memory ends with the process, so a handler also names
what it creates after the submission, or sends a precondition. The API server then refuses a repeat from any process.
"""

from __future__ import annotations

import asyncio
import hashlib
import json
from collections.abc import Awaitable, Callable, Hashable
from functools import partial
from typing import Generic, TypeVar

from starlette.requests import Request

KEY_FIELD = "once"
REMEMBERED = 1000
"""Number of submissions whose answers are kept."""

Answer = TypeVar("Answer")


async def submission_of(request: Request) -> str:
    """Return a digest of the form and its address, or an empty string if the form has no key."""
    form = await request.form()
    fields = [(name, str(value)) for name, value in form.multi_items()]
    sent = json.dumps([request.url.path, request.url.query, fields])
    return hashlib.sha256(sent.encode()).hexdigest() if form.get(KEY_FIELD) else ""


class Submissions(Generic[Answer]):
    """Running submissions, and finished ones whose answer ``is_final``. Any other can be tried again."""

    def __init__(self, is_final: Callable[[Answer], bool]) -> None:
        self._is_final = is_final
        self._runs: dict[Hashable, asyncio.Future[Answer]] = {}

    async def answer(self, identity: Hashable, handle: Callable[[], Awaitable[Answer]]) -> Answer:
        """Return the answer of the first request with this ``identity``."""
        if (run := self._runs.get(identity)) is None:
            run = self._runs[identity] = asyncio.ensure_future(handle())
            run.add_done_callback(partial(self._finish, identity))
        # The browser drops its first request at the second click.
        return await asyncio.shield(run)

    def _finish(self, identity: Hashable, run: asyncio.Future[Answer]) -> None:
        if run.cancelled() or run.exception() is not None or not self._is_final(run.result()):
            self._runs.pop(identity, None)
        for oldest in [one for one, other in self._runs.items() if other.done()][:-REMEMBERED]:
            del self._runs[oldest]
