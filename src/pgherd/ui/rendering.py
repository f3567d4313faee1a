"""Template rendering, with the shared globals and filters."""

from __future__ import annotations

import re
from datetime import UTC, datetime
from typing import Any

from jinja2 import Environment, PackageLoader, StrictUndefined
from markupsafe import Markup

from pgdiagnosis import units
from pgherd import __version__
from pgherd.client.recovery.sizes import shown_data_size
from pgherd.client.views.members import readable
from pgherd.forecast.durations import in_words, roughly
from pgherd.forecast.headline import headline
from pgherd.forecast.similar_steps import similar_steps
from pgherd.history import sentences
from pgherd.plan.apply import CHANGED
from pgherd.plan.steps import describe_impact
from pgherd.ui.assets import ADDRESS
from pgherd.ui.clock import span
from pgherd.ui.fleet import STATUS_WORDS
from pgherd.ui.page_request import Page, PageRequest, address
from pgherd.ui.submissions import KEY_FIELD

TEMPLATES = Environment(
    loader=PackageLoader("pgherd.ui"),
    autoescape=True,
    undefined=StrictUndefined,
    trim_blocks=True,
    lstrip_blocks=True,
)

NO_CONDITION = {"status": "", "reason": "", "message": ""}
"""A condition that the cluster does not have."""
TEMPLATES.globals.update(
    sentences=sentences,
    similar_steps=similar_steps,
    readable=readable,
    shown_data_size=shown_data_size,
    in_words=in_words,
    roughly=roughly,
    headline=headline,
    plain_change=CHANGED,
    describe_impact=describe_impact,
    span=span,
    units=units,
    moment=lambda timestamp: datetime.fromtimestamp(timestamp, UTC),
    address=address,
    assets=ADDRESS,
    version=__version__,
    no_condition=NO_CONDITION,
    status_words=STATUS_WORDS,
    once="",
)


def breakable(name: str) -> Markup:
    """Let a long name break after its separators. Browsers break only after a hyphen."""
    return Markup("<wbr>").join(re.split(r"(?<=[/_.:@])(?=.)", name))


def in_namespace(command: str, namespace: str) -> str:
    """Add the namespace to a command of pgherd. Words after ``--`` belong to another program."""
    own, separator, other = command.partition(" -- ")
    return f"{own} -n {namespace}{separator}{other}"


TEMPLATES.globals.update(in_namespace=in_namespace)


def whole_words(command: str) -> Markup:
    """Let a command break only at spaces, unless a word is longer than the line. Browsers break after each hyphen."""
    words = (
        Markup('<span class="unbroken">{}</span>').format(one) if "-" in one else one for one in command.split(" ")
    )
    return Markup(" ").join(words)


def short_source(pod: str) -> str:
    """Name a pod without its cluster: ``member 0``, or ``pooler x7k2p``."""
    if pooler := re.search(r"-(pooler(?:-repl)?)-(?:\w{6,10}-)?(\w{5})$", pod):
        return " ".join(pooler.groups())
    return f"member {number[1]}" if (number := re.search(r"-(\d+)$", pod)) else pod


TEMPLATES.filters.update(breakable=breakable, whole_words=whole_words, short_source=short_source)


def whole(request: PageRequest, page: Page, confirmation: str = "") -> str:
    """Render the complete document, with the ``confirmation`` of the change that led to it."""
    url = request.http.url
    live = f"{url.path}?{url.query}" if url.query else url.path
    content = {"main": page.template, "live": live if page.live else "", "confirmation": confirmation}
    return _render(request, page, "page.html", **content)


def main_part(request: PageRequest, page: Page) -> str:
    """Render the part of a page that live updates replace."""
    return _render(request, page, "main.html", main=page.template)


def part(request: PageRequest, template: str, **content: Any) -> str:
    """Render a fragment to add to an open page."""
    return TEMPLATES.get_template(template).render(content, clock=request.clock)


def _render(request: PageRequest, page: Page, template: str, **content: Any) -> str:
    server, path = request.kube.server.partition("://")[2], request.http.url.path
    common = {"clock": request.clock, "person": request.person, "server": server, "path": path}
    common["once"] = Markup('<input type="hidden" name="{}" value="{}">').format(KEY_FIELD, request.form_key)
    common["not_seen"] = request.unread.sentences
    common["transfers"] = request.console.changes.transfers(page.about) if page.about else []
    return TEMPLATES.get_template(template).render({**common, **page.content, **content})
