"""The page that stands in for those which need a running member."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from functools import wraps

from pgherd.client.objects import conditions_of
from pgherd.client.views.overview import find
from pgherd.errors import Forbidden, PgherdError
from pgherd.ui.page_request import Page, PageRequest

Handler = Callable[[PageRequest], Awaitable[Page]]


def unless_stopped(tab: str) -> Callable[[Handler], Handler]:
    """Let a page of this ``tab`` name the cluster's state if it fails while the cluster has no primary."""

    def decorate(handler: Handler) -> Handler:
        @wraps(handler)
        async def answer(request: PageRequest) -> Page:
            try:
                return await handler(request)
            except Forbidden:
                raise
            except PgherdError as error:
                ready = conditions_of(await find(request.session, request.key.name)).get("Ready", {})
                if ready.get("status") == "True":
                    raise
                content = {"key": request.key, "tab": tab, "offers": await request.offers(), "problem": error}
                return Page("stopped.html", {**content, "ready": ready.get("message", "")}, request.key)

        return answer

    return decorate
