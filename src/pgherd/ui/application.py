"""The console's ASGI application and its routes.

Every page works without JavaScript. :mod:`.access` authenticates first and stores the user in the request state.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager, suppress
from functools import partial
from typing import Any
from urllib.parse import quote, unquote, urlsplit

from starlette.applications import Starlette
from starlette.convertors import StringConvertor, register_url_convertor
from starlette.exceptions import HTTPException
from starlette.middleware import Middleware
from starlette.middleware.gzip import GZipMiddleware
from starlette.requests import Request
from starlette.responses import (
    HTMLResponse,
    JSONResponse,
    PlainTextResponse,
    RedirectResponse,
    Response,
    StreamingResponse,
)
from starlette.routing import Mount, Route
from starlette.staticfiles import StaticFiles

from pgherd.client.session import Session
from pgherd.errors import PgherdError
from pgherd.kube.client import Kube
from pgherd.ui import streams
from pgherd.ui.assets import ADDRESS, STATIC, Assets
from pgherd.ui.changes import Changes
from pgherd.ui.documentation import documentation
from pgherd.ui.page_request import Console, Page, PageRequest, failure
from pgherd.ui.pages import (
    access,
    audit,
    cluster,
    clusters,
    configuration,
    deleted,
    deletion,
    editor,
    logs,
    migrations,
    operations,
    operator,
    performance,
    recovery,
    transfers,
)
from pgherd.ui.pages.documentation import Reader
from pgherd.ui.rendering import whole
from pgherd.ui.submissions import submission_of
from pgherd.ui.zalando_api.endpoints import ENDPOINTS, answer

CONFIRMATION = "pgherd-done"
"""Cookie that carries a confirmation across a redirect. Unlike a query, a link cannot set it."""


class _ObjectName(StringConvertor):
    """Any other name would change the path of a request to the API server."""

    regex = "[a-z0-9][-.a-z0-9]*"


register_url_convertor("object", _ObjectName())
HERE = "/clusters/{namespace:object}/{name:object}"
Handler = Callable[[PageRequest], Awaitable[Page]]

PAGES: tuple[tuple[str, Handler, str], ...] = (
    ("/", clusters.clusters, "GET"),
    ("/recovery", recovery.all_recoveries, "GET"),
    ("/recovery/deleted", deleted.archives, "POST"),
    ("/recovery/deleted/restore", deleted.restore, "POST"),
    ("/audit", audit.audit, "GET"),
    ("/operator", operator.operator, "GET"),
    ("/operator/options", operator.options, "GET"),
    ("/new", editor.new, "GET"),
    ("/new", editor.create, "POST"),
    (HERE, cluster.cluster, "GET"),
    (f"{HERE}/extend", cluster.extend, "POST"),
    (f"{HERE}/performance", performance.performance, "GET"),
    (f"{HERE}/performance/statement", performance.statement, "GET"),
    (f"{HERE}/performance/advice", performance.advice, "GET"),
    (f"{HERE}/performance/sessions", performance.sessions, "GET"),
    (f"{HERE}/performance/session", performance.session, "GET"),
    (f"{HERE}/performance/session", performance.session, "POST"),
    (f"{HERE}/history", cluster.history, "GET"),
    (f"{HERE}/migrations", migrations.migrations, "GET"),
    (f"{HERE}/recovery", recovery.recovery, "GET"),
    (f"{HERE}/recovery", recovery.restore, "POST"),
    (f"{HERE}/logs", logs.logs, "GET"),
    (f"{HERE}/edit", editor.edit, "GET"),
    (f"{HERE}/plan", editor.edit, "GET"),
    (f"{HERE}/plan", editor.plan, "POST"),
    (f"{HERE}/access", access.roles, "GET"),
    (f"{HERE}/access", access.roles, "POST"),
    (f"{HERE}/access/role", access.add_role, "GET"),
    (f"{HERE}/access/role", access.add_role, "POST"),
    (f"{HERE}/configuration", configuration.configuration, "GET"),
    (f"{HERE}/delete", deletion.delete, "GET"),
    (f"{HERE}/delete", deletion.delete, "POST"),
    (f"{HERE}/now", operations.now, "GET"),
    (f"{HERE}/now", operations.now, "POST"),
    (f"{HERE}/wake", operations.wake, "GET"),
    (f"{HERE}/wake", operations.wake, "POST"),
    (f"{HERE}/hibernate", operations.hibernate, "GET"),
    (f"{HERE}/hibernate", operations.hibernate, "POST"),
    (f"{HERE}/cancel", operations.cancel, "GET"),
    (f"{HERE}/cancel", operations.cancel, "POST"),
    (f"{HERE}/revert", operations.roll_back, "GET"),
    (f"{HERE}/confirm", operations.confirm, "GET"),
    *((f"{HERE}{below}", handler, method) for below, handler, method in transfers.PAGES),
    (f"{HERE}/{{action:str}}", operations.operation, "GET"),
    (f"{HERE}/{{action:str}}", operations.operate, "POST"),
)


def application(kube: Kube, namespaces: tuple[str, ...] = (), operator: Session | None = None) -> Starlette:
    """Build the console. It watches ``namespaces`` (empty for all) with the permissions of ``kube``.

    ``operator`` reads the operator's configuration. If it is None, each user's own permissions are used.
    """
    console = Console(kube, Changes(kube, namespaces, operator), operator)

    @asynccontextmanager
    async def lifespan(_: Starlette) -> AsyncIterator[None]:
        following = asyncio.create_task(console.changes.follow(), name="changes")
        yield
        await console.runs.stop()
        await console.trends.stop()
        following.cancel()
        with suppress(asyncio.CancelledError):
            await following

    book = documentation()
    reader = Reader(book)
    reading = [(path, reader.read, "GET") for path in ("/docs/", "/docs/{page:path}")]
    pages = [
        Route(path, partial(_answer, console, handler), methods=[method])
        for path, handler, method in (*PAGES, *reading)
    ]
    endpoints = [
        Route(path, partial(_endpoint, console, handler), methods=[method]) for path, handler, method in ENDPOINTS
    ]
    checks = [Route(path, partial(_check, console), methods=["POST"]) for path in ("/new/check", f"{HERE}/check")]
    static = [
        Mount("/static/docs", StaticFiles(directory=book.directory)),
        Mount(ADDRESS, Assets(directory=STATIC)),
    ]
    compressed = Middleware(GZipMiddleware, minimum_size=2000, compresslevel=4)  # but no streams
    return Starlette(
        routes=[Route("/health", _health), *static, *checks, *endpoints, *pages],
        lifespan=lifespan,
        middleware=[compressed],
        exception_handlers={HTTPException: partial(_refused, console), Exception: partial(_defect, console)},
    )


async def _health(_: Request) -> Response:
    return PlainTextResponse("OK")


async def _check(console: Console, request: Request) -> Response:
    try:
        return JSONResponse(await editor.check(PageRequest(console, request, request.state.admission.person)))
    except PgherdError as error:
        return JSONResponse({"error": str(error)}, failure(error).status)


async def _endpoint(console: Console, handler: Callable[[PageRequest], Awaitable[Any]], request: Request) -> Response:
    return await answer(PageRequest(console, request, request.state.admission.person), handler)


async def _answer(console: Console, handler: Handler, request: Request) -> Response:
    admission = request.state.admission
    page_request = PageRequest(console, request, admission.person)
    if streams.MEDIA_TYPE in request.headers.get("accept", ""):
        stream = streams.log_lines(page_request) if handler is logs.logs else streams.renewals(page_request, handler)
        return StreamingResponse(
            streams.while_admitted(admission, stream),
            media_type=streams.MEDIA_TYPE,
            headers={"X-Accel-Buffering": "no"},
        )
    try:
        page = await _once(page_request, handler)
    except PgherdError as error:
        page = failure(error)
    return _response(page_request, page)


async def _once(request: PageRequest, handler: Handler) -> Page:
    """Run the handler, unless the request repeats a form."""
    if request.http.method != "POST" or not (submission := await submission_of(request.http)):
        return await handler(request)
    return await request.console.submissions.answer((request.person.key, submission), partial(handler, request))


def _response(request: PageRequest, page: Page) -> Response:
    response: Response
    if page.to:
        response = RedirectResponse(page.to, 303)
        if page.confirmation:
            carried = quote(f"{urlsplit(page.to).path} {page.confirmation[:300]}", safe="")
            response.set_cookie(CONFIRMATION, carried, max_age=60, httponly=True, samesite="strict")
        return response
    target, _, confirmation = unquote(request.http.cookies.get(CONFIRMATION, "")).partition(" ")
    has_landed = target == request.http.url.path
    response = HTMLResponse(whole(request, page, confirmation if has_landed else ""), page.status)
    if has_landed:
        response.delete_cookie(CONFIRMATION)
    return response


async def _refused(console: Console, request: Request, error: Exception) -> Response:
    """Answer an unknown address or a malformed form."""
    assert isinstance(error, HTTPException)
    return _error_page(console, request, f"{request.url.path}: {error.detail}", error.status_code)


async def _defect(console: Console, request: Request, error: Exception) -> Response:
    """Answer an unexpected error, which the web server then logs. Its text may hold a secret."""
    problem = f"{request.url.path} failed with {type(error).__name__}. This is a defect of pgherd"
    advice = "If you sent a change, look at History before you repeat it. The console's log has the details"
    return _error_page(console, request, f"{problem}. {advice}.", 500)


def _error_page(console: Console, request: Request, sentence: str, status: int) -> Response:
    if (admission := getattr(request.state, "admission", None)) is None:  # a static file
        return PlainTextResponse(sentence, status)
    page = Page("failure.html", {"error": sentence, "faults": (), "is_refused": False}, status=status)
    return _response(PageRequest(console, request, admission.person), page)
