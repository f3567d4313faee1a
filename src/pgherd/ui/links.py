"""One-time sign-in links for a local console.

This needs no web server, so a link can be printed before the server is loaded.
"""

from __future__ import annotations

import json
import os
import secrets
from collections.abc import Callable
from hmac import compare_digest
from pathlib import Path

from pgarchive.system.durability import write_whole

ENTER = "/enter"
LENGTH = 32
"""Random bytes in a session secret."""


class Links:
    """Issues one link at a time, and calls ``announce`` with the path of each."""

    def __init__(self, announce: Callable[[str], None]) -> None:
        self._announce = announce
        self._renew()

    def opens(self, key: str) -> bool:
        """Return True if ``key`` belongs to the current link, and then replace that link."""
        if not compare_digest(key.encode(), self._key.encode()):
            return False
        self._renew()
        return True

    def _renew(self) -> None:
        self._key = secrets.token_urlsafe(16)
        self._announce(f"{ENTER}?key={self._key}")


def write_link(file: Path, link: str) -> None:
    """Write the link to a private file, with the PID of the process that it is valid for."""
    write_whole(file, json.dumps({"pid": os.getpid(), "link": link}), 0o600)


def lasting_session(file: Path) -> str:
    """Read or create the session secret. It survives restarts, so open pages keep working."""
    try:
        session = file.read_text()
    except OSError:
        session = ""
    if len(session) < LENGTH:
        session = secrets.token_urlsafe(LENGTH)
        write_whole(file, session, 0o600)
    return session
