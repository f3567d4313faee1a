"""Selection of the files that belong in a backup.

Other files are recreated at startup or must not be copied (PostgreSQL documentation, "Making a Base Backup Using the
Low Level API"). Tablespaces are read through their symlinks.
"""

from __future__ import annotations

import os
import re
from collections.abc import Collection, Iterator
from pathlib import Path
from stat import S_ISDIR
from typing import NamedTuple

CONTROL = "global/pg_control"
"""The server cannot start without this file. It is copied last and restored last."""

EMPTY_DIRECTORIES = frozenset(
    (
        "log",
        "pg_log",
        "pg_wal",
        "pg_dynshmem",
        "pg_notify",
        "pg_replslot",
        "pg_serial",
        "pg_stat_tmp",
        "pg_snapshots",
        "pg_subtrans",
    )
)
"""Directories that are backed up without their contents."""

SERVER_STATE = frozenset(("postmaster.pid", "postmaster.opts", "recovery.conf", "recovery.signal", "standby.signal"))
"""Files that describe the running server. In a restored directory they would change how the new server starts."""

_LEFT_OUT = SERVER_STATE | frozenset(
    (
        "postgresql.auto.conf.tmp",
        "current_logfiles",
        "current_logfiles.tmp",
        "backup_label",
        "backup_label.old",
        "tablespace_map",
        "tablespace_map.old",
        "backup_manifest",
        CONTROL,
    )
)
_TEMPORARY = re.compile(r"pgsql_tmp.*|pg_internal\.init.*|t\d+_\d+(_[a-z]+)?(\.\d+)?")
_RELATION = re.compile(r"(\d+)(_fsm|_vm)?(\.\d+)?")
_INITIAL = re.compile(r"(\d+)_init")


class Found(NamedTuple):
    """A directory entry. ``name`` is relative to the data directory; ``state`` is its stat during the walk."""

    name: str
    path: str
    state: os.stat_result

    @property
    def is_directory(self) -> bool:
        return S_ISDIR(self.state.st_mode)


def is_left_out(file: str) -> bool:
    """True if a backup does not contain this file. ``file`` is relative to the data directory."""
    directory, separator, _ = file.partition("/")
    return file in _LEFT_OUT or (bool(separator) and directory in EMPTY_DIRECTORIES)


def walk(root: Path) -> Iterator[Found]:
    """Yield directories before their contents, starting with the root (empty name). Skip files that vanish."""
    yield Found("", str(root), root.stat())
    yield from _below(str(root), "")


def selected(prefix: str, names: Collection[str]) -> set[str]:
    """Return the entries of one directory that a backup contains. ``prefix`` is empty, or its name with a slash."""
    # After recovery, the server resets unlogged tables from their init fork.
    unlogged = {match[1] for name in names if (match := _INITIAL.fullmatch(name))}

    def is_unlogged(name: str) -> bool:
        return bool(unlogged and (relation := _RELATION.fullmatch(name)) and relation[1] in unlogged)

    return {
        name for name in names if not (prefix + name in _LEFT_OUT or _TEMPORARY.fullmatch(name) or is_unlogged(name))
    }


def _below(directory: str, prefix: str) -> Iterator[Found]:
    try:
        entries = list(os.scandir(directory))
    except FileNotFoundError:
        return
    entries.sort(key=lambda entry: entry.name)
    wanted = selected(prefix, [entry.name for entry in entries])
    for entry in (entry for entry in entries if entry.name in wanted):
        name = prefix + entry.name
        try:
            state = entry.stat()
            path = os.path.realpath(entry.path) if entry.is_symlink() else entry.path
        except FileNotFoundError:
            continue
        yield Found(name, path, state)
        if entry.is_dir() and name not in EMPTY_DIRECTORIES:
            yield from _below(path, f"{name}/")
