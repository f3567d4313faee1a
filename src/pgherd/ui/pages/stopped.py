"""The page that stands in for those which need a running member."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from functools import wraps

from pgherd.client.views.overview import find
from pgherd.ui.page_request import Page, PageRequest

Handler = Callable[[PageRequest], Awaitable[Page]]


def unless_stopped(tab: str) -> Callable[[Handler], Handler]:
    """Let a page of this ``tab`` name the cluster's stop, instead of failing."""

    def decorate(handler: Handler) -> Handler:
        @wraps(handler)
        async def answer(request: PageRequest) -> Page:
            if (offers := await request.offers()).stop is None:
                return await handler(request)
            await find(request.session, request.key.name)  # the watch has other rights than the user
            return Page("stopped.html", {"key": request.key, "tab": tab, "offers": offers}, request.key)

        return answer

    return decorate
