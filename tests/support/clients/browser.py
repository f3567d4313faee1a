"""Drives a real console in a real browser.

To use it, import the fixtures ``browser`` and ``axe`` in a conftest.
"""

from __future__ import annotations

import contextlib
import json
import os
import shutil
import subprocess
import sys
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
from playwright.sync_api import Browser, ConsoleMessage, Page, expect, sync_playwright

from tests.support.host.addresses import free_port
from tests.support.host.fetched import from_npm
from tests.support.host.tools import unavailable
from tests.support.kube.api_client import PATIENCE, eventually
from tests.support.suite.tiers import refuse_in_quick_tier

MILLISECONDS = 1000 * PATIENCE
"""Timeout for any action on a page."""
SMALLEST, LARGEST = {"width": 360, "height": 800}, {"width": 1440, "height": 900}
AXE = "axe-core@4.14.1"
AXE_RUN = """() => axe.run(document, {resultTypes: ["violations"]}).then((result) => result.violations
    .filter((one) => ["serious", "critical"].includes(one.impact))
    .map((one) => `${one.id}: ${one.help}: ${one.nodes.slice(0, 3).map((node) => node.html).join(" | ")}`))"""


@contextlib.contextmanager
def chromium() -> Iterator[Browser]:
    """Run Chromium. If it is missing, skip the test, or fail it if PGHERD_BROWSER is set.

    No other event loop may run in this thread meanwhile.
    """
    refuse_in_quick_tier("a browser")
    program = shutil.which("chromium") or shutil.which("google-chrome")
    if program is None:
        assert not os.environ.get("PGHERD_BROWSER"), "PGHERD_BROWSER is set, and there is no chromium"
        unavailable("no chromium on the PATH")
    expect.set_options(timeout=MILLISECONDS)
    with sync_playwright() as playwright:
        yield playwright.chromium.launch(executable_path=program, args=["--disable-background-networking"])


@pytest.fixture(scope="module")
def browser() -> Iterator[Browser]:
    """One browser per module."""
    with chromium() as one:
        yield one


@pytest.fixture(scope="session")
def axe() -> str:
    """The axe accessibility checker."""
    return (from_npm(AXE) / "node_modules/axe-core/axe.min.js").read_text()


def shuts_out(page: Page, axe: str) -> list[str]:
    """Return a page's serious accessibility violations, with their elements."""
    page.evaluate(axe)
    return [str(fault) for fault in page.evaluate(AXE_RUN)]


@dataclass(frozen=True)
class Visitor:
    """A browser that is signed in to a console. ``console`` is the console's process and ``log`` its output."""

    browser: Browser
    origin: str
    cookies: Any
    console: subprocess.Popen[bytes]
    command: Sequence[str]
    log: Path

    def window(self, **context: Any) -> Page:
        """Open an empty page in a new window."""
        page = self.browser.new_context(storage_state=self.cookies, **{"viewport": LARGEST, **context}).new_page()
        page.set_default_timeout(MILLISECONDS)
        return page

    def open(self, path: str, **context: Any) -> Page:
        """Open a page in a new window."""
        page = self.window(**context)
        page.goto(f"{self.origin}{path}")
        return page

    def leave(self) -> None:
        """Close all windows, because each open page costs the console CPU on every change."""
        for context in self.browser.contexts:
            context.close()


PAINTED = """() => new Promise((resolve) => new PerformanceObserver(() => {
    const loaded = [...performance.getEntriesByType("navigation"), ...performance.getEntriesByType("resource")];
    resolve(loaded.filter((one) => !one.name.endsWith(".woff2")).map((one) => one.transferSize).filter(Boolean));
}).observe({type: "paint", buffered: true}))"""
"""Transferred bytes of each file. Fonts are omitted, because text shows before they load."""


@dataclass(frozen=True)
class Paint:
    """Cost of the first paint: ``processor`` seconds of the browser, and bytes of each ``file``."""

    processor: float
    files: Sequence[int]


def first_paint(page: Page, address: str) -> Paint:
    """Open a page and measure all its work until it has loaded."""
    tools = page.context.new_cdp_session(page)
    tools.send("Performance.enable", {"timeDomain": "threadTicks"})
    page.goto(address)
    files = page.evaluate(PAINTED)
    metrics = {one["name"]: one["value"] for one in tools.send("Performance.getMetrics")["metrics"]}
    return Paint(metrics["TaskDuration"], files)


def hide(page: Page, *, hidden: bool = True) -> None:
    """Simulate a switch to another tab. A headless browser treats all tabs as visible."""
    page.evaluate(
        """(hidden) => {
            Object.defineProperty(document, "hidden", {get: () => hidden, configurable: true});
            document.dispatchEvent(new Event("visibilitychange"));
        }""",
        hidden,
    )


def complaints(page: Page) -> list[str]:
    """Collect the browser's errors, such as policy violations and failed scripts."""
    heard: list[str] = []

    def hear(message: ConsoleMessage) -> None:
        if message.type == "error":
            heard.append(message.text)

    page.on("console", hear)
    page.on("pageerror", lambda error: heard.append(str(error)))
    return heard


@contextlib.contextmanager
def visiting(browser: Browser, kubeconfig: Path, folder: Path, *words: str) -> Iterator[Visitor]:
    """Start a console for that kubeconfig, as ``pgherd up`` does, and sign in to it."""
    link_file, log, port = folder / "console.link", folder / "console.log", str(free_port("127.0.0.1"))
    command = [sys.executable, "-m", "pgherd.ui", "--kubeconfig", str(kubeconfig), "--port", port, *words]
    command += ["--link-file", str(link_file)]
    with log.open("wb") as output:
        process = subprocess.Popen(command, stdout=output, stderr=output)
    try:
        eventually(link_file.exists, "the console is there")
        link = json.loads(link_file.read_text())["link"]
        context = browser.new_context()
        answer = context.new_page().goto(link, timeout=MILLISECONDS)
        assert answer is not None
        assert answer.ok, log.read_text()
        cookies: Any = context.storage_state()
        context.close()
        yield Visitor(browser, link.partition("/enter")[0], cookies, process, command, log)
    finally:
        process.terminate()
        process.wait(60)
