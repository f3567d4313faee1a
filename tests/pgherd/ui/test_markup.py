"""Content from databases and users is shown as plain text."""

from __future__ import annotations

import re
from datetime import UTC, datetime
from pathlib import Path

import pgherd.ui
from pgherd.client.views.log_lines import LogLine
from pgherd.ui.clock import Clock
from pgherd.ui.rendering import TEMPLATES

MARKUP = "<img src=x onerror=alert(1)>"


def test_log_lines() -> None:
    now = datetime.now(UTC)
    line = LogLine(MARKUP, now, "ERROR", MARKUP)
    shown = TEMPLATES.get_template("log_lines.html").render(swap="beforeend", lines=[line], clock=Clock(now, "UTC"))
    assert MARKUP not in shown
    assert shown.count("&lt;img") >= 2


def test_no_template_trusts_anything() -> None:
    templates = list((Path(pgherd.ui.__file__).parent / "templates").glob("*.html"))
    assert templates
    assert TEMPLATES.autoescape is True
    for template in templates:
        assert not re.search(r"\|\s*safe\b|autoescape", template.read_text()), template.name
