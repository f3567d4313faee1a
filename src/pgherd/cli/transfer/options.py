"""The input of both commands, and its validation."""

from __future__ import annotations

import os
import sys
from collections.abc import Sequence
from dataclasses import dataclass
from urllib.parse import parse_qs, quote, urlsplit

import typer

from pgherd.cli import output
from pgherd.client.transfers.section import Edit
from pgherd.errors import PgherdError
from pgherd.facts.secret import Secret


@dataclass(frozen=True)
class TransferOptions:
    """The options of one command.

    ``mode`` is one of the flags such as ``switch``, or empty. ``edit`` changes the manifest's section.

    ``app_secrets`` are each ``NAME`` or ``NAME=DATABASE``. ``released_secrets`` lose their label.
    """

    direction: str
    mode: str
    url: str
    edit: Edit
    app_secrets: tuple[str, ...]
    released_secrets: tuple[str, ...]
    yes: bool
    form: output.Format = output.Format.TABLE
    timeout: float | None = None


class Obstructed(PgherdError):
    """A check has found ``obstacles``."""

    def __init__(self, subject: str, obstacles: Sequence[str]) -> None:
        super().__init__(f"{subject} is not possible yet:" + "".join(f"\n  {obstacle}" for obstacle in obstacles))
        self.obstacles = tuple(obstacles)


def with_password(url: str) -> Secret:
    """Add the password from the environment or the terminal. Errors never quote the URL."""
    try:
        parts = urlsplit(url)
        is_complete = (
            parts.scheme in ("postgres", "postgresql") and parts.username and parts.hostname and parts.port != 0
        )
    except ValueError:
        is_complete = False
    if not is_complete:
        raise PgherdError("the URL is incomplete. To fix: write it as postgresql://USER@HOST:PORT/DATABASE")
    if parts.password is not None or "password" in parse_qs(parts.query):
        fix = "remove it, and set PGPASSWORD or answer the prompt"
        raise PgherdError(f"the URL contains a password, which other users can see in the process list. To fix: {fix}")
    password = os.environ.get("PGPASSWORD", "")
    if not password:
        if not sys.stdin.isatty():
            raise PgherdError("no terminal to ask for the password. To fix: set PGPASSWORD")
        password = typer.prompt(f"Password of {parts.username} at {parts.hostname}", hide_input=True, err=True)
    user, _, place = parts.netloc.rpartition("@")
    login = f"{user.replace('@', '%40')}:{quote(password, safe='')}"
    return Secret(parts._replace(netloc=f"{login}@{place}").geturl())


def require_no_obstacles(name: str, options: TransferOptions, obstacles: Sequence[str], notes: Sequence[str]) -> None:
    """Print the notes. Raises Obstructed if there are obstacles."""
    for note in notes:
        output.say(note)
    if obstacles:
        raise Obstructed(f"the {options.direction} of {name}", obstacles)
