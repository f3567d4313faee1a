"""The report of diverged data: commits that the leader lacks, which a member keeps before it is rewound."""

from __future__ import annotations

from typing import NamedTuple

TAG = "diverged"
"""Patroni's tag with a list of these reports."""
OWN_WORK = "SELECT FROM pg_catalog.pg_am WHERE oid = 2 FOR KEY SHARE"
"""Marks a superuser's transaction that pgherd repeats by itself, so that its loss needs no copy.

The row lock leaves a record in the WAL, and blocks no other session. A message would reach logical consumers.
"""
OWN_WORK_FILE = "2601"
"""The file of that catalog."""


class Diverged(NamedTuple):
    """One copy on a member's volume. Members that have the same commits give it the same ``name``."""

    name: str
    since: str
    """The time at which the member found the commits, in ISO 8601."""
    commits: str
    """Their number, time and position, in words."""
    version: str = ""
    """The major version of the data."""
    lacks: int = 0
    """The MiB that the volume lacks for the copy. While it is not 0, the commits are still in the data directory."""


def parse(value: object) -> Diverged | None:
    """Return the report in one item of the tag; None if it is malformed. Keys of later versions are ignored."""
    if not isinstance(value, dict):
        return None
    try:
        name, since, commits, version = (str(value[key]) for key in ("name", "since", "commits", "version"))
        return Diverged(name, since, commits, version, int(value.get("lacks", 0)))
    except (KeyError, TypeError, ValueError):
        return None
