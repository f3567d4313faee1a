"""A browser for the tests of the console that need one."""

from __future__ import annotations

from tests.support.clients.browser import axe, browser

__all__ = ["axe", "browser"]
