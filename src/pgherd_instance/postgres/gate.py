"""Keeps clients out of a server whose unique indexes may be out of order.

While the gate is closed, the server rejects all clients on the network. Replicas still stream. Sessions inside the pod,
such as those of scheduled jobs, are read-only by default. Subscriptions wait (:func:`_hold_subscriptions`). A file in
the data directory holds the state, so the gate stays closed through restarts.
"""

from __future__ import annotations

import contextlib
import fcntl
import os
import re
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path
from typing import Any, LiteralString

from pgarchive.system.waiting import within
from pgherd_instance.system import whole_files
from pgherd_instance.system.errors import InstanceError
from pgherd_instance.system.volume import GATE_FILE
from pgjobs.upkeep import GATE_SETTING

Query = Callable[[LiteralString], Iterable[tuple[Any, ...]]]
"""Returns the rows of a statement, from a session or from Patroni's connection."""

RELOAD = 5.0
"""Seconds to wait for a reload. A server with an invalid parameter loads only its rules, and does not show that."""
_REASON = "# until pgherd has checked the unique indexes"
_REJECT = f"host all all all reject {_REASON}\n"
_READ_ONLY = f"default_transaction_read_only = on {_REASON}\n{GATE_SETTING} = on\n"
_OWN_LINES = re.compile(f"^(.* {_REASON}|{re.escape(GATE_SETTING)} = on)\n", re.MULTILINE)
_LOADED = "SELECT pg_catalog.pg_conf_load_time()"
_END_CLIENTS = """
SELECT pg_catalog.pg_terminate_backend(pid) FROM pg_catalog.pg_stat_activity
WHERE backend_type = 'client backend' AND client_addr IS NOT NULL AND pid <> pg_catalog.pg_backend_pid()
"""

HOLD_DIRECTORY = "pgherd.subscriptions-wait-for-index-check"
"""Its name explains the workers' error in the log."""
_HOLD_IS_BYPASSED = f"""
SELECT FROM pg_catalog.pg_subscription
WHERE subenabled AND pg_catalog.strpos(pg_catalog.current_setting('dynamic_library_path'), '{HOLD_DIRECTORY}') = 0
"""
"""Returns a row if a worker would start, because the server has not taken :func:`_hold_setting`."""
_LIBRARY = "libpqwalreceiver"
_SEARCH_PATH = re.compile(r"^\s*dynamic_library_path[\s=]*'((?:[^'\n]|'')+)'", re.MULTILINE | re.IGNORECASE)


def is_closed(data: Path) -> bool:
    return (data / GATE_FILE).exists()


def without_own_lines(text: str) -> str:
    """Return the content of a configuration file as it is while the gate is open."""
    return _OWN_LINES.sub("", text)


def own_line_numbers(text: str) -> set[int]:
    """Return the lines of a configuration file that close the gate, counted from 1."""
    return {text.count("\n", 0, found.start()) + 1 for found in _OWN_LINES.finditer(text)}


def mark(data: Path, *, closed: bool) -> None:
    """Set the state for the next server that Patroni starts. Raises OSError."""
    if closed:
        whole_files.write_durably(data / GATE_FILE, "")
    else:
        _release_subscriptions(data)
        (data / GATE_FILE).unlink(missing_ok=True)


def prepare_start(data: Path) -> None:
    """Hold the subscriptions of a stopped primary. A replica must stream, and gets :func:`shut` before a promotion."""
    if is_closed(data) and not (data / "standby.signal").exists():
        _hold_subscriptions(data)
    else:
        _release_subscriptions(data)


def shut(data: Path, query: Query) -> None:
    """Close the gate of a replica before its promotion, and end the sessions of its clients. Raises InstanceError."""
    with editing(data):
        mark(data, closed=True)
        _hold_subscriptions(data)
    _reload(query)
    if list(query(_HOLD_IS_BYPASSED)):
        fix = "run ALTER SYSTEM RESET dynamic_library_path, and correct the errors in pg_file_settings"
        raise InstanceError(f"cannot hold the subscriptions. To fix: {fix}")
    end_clients(query)


def end_clients(query: Query) -> None:
    query(_END_CLIENTS)


def enforce(data: Path, query: Query) -> None:
    """Make a closed server read-only, which it could not be during its bootstrap."""
    if _READ_ONLY.encode() not in (data / "postgresql.conf").read_bytes():
        with editing(data):
            pass
        _reload(query)


def release(data: Path, query: Query) -> None:
    """Open the gate of a running server."""
    if is_closed(data):
        with editing(data):
            mark(data, closed=False)
        _reload(query)


@contextlib.contextmanager
def editing(data: Path, *, read_only: bool = True) -> Iterator[None]:
    """Let one process at a time change the state or the configuration files. Then make the files match the state."""
    directory = os.open(data, os.O_RDONLY)
    try:
        fcntl.flock(directory, fcntl.LOCK_EX)
        yield
        _edit(data / "pg_hba.conf", lambda rules: _REJECT + rules)
        _edit(data / "postgresql.conf", lambda settings: _closed_settings(data, settings, read_only=read_only))
    finally:
        os.close(directory)


def _closed_settings(data: Path, settings: str, *, read_only: bool) -> str:
    hold = f"{_hold_setting(data, settings)} {_REASON}\n"
    return settings.removesuffix("\n") + "\n" + hold + (_READ_ONLY if read_only else "")


def _edit(file: Path, close: Callable[[str], str]) -> None:
    with contextlib.suppress(FileNotFoundError):
        present = os.fsdecode(file.read_bytes())
        opened = without_own_lines(present)
        desired = close(opened) if is_closed(file.parent) else opened
        if desired != present:
            whole_files.replace(file, desired)


def _reload(query: Query) -> None:
    """Return once the postmaster has passed the signal on. It reads the rules before it accepts another client."""
    before = list(query(_LOADED))
    query("SELECT pg_catalog.pg_reload_conf()")
    within(RELOAD, lambda: list(query(_LOADED)) != before)


def _hold_setting(data: Path, configuration: str) -> str:
    """Return the line that puts :data:`HOLD_DIRECTORY` first in the search path of this ``postgresql.conf``."""
    base = data / "postgresql.base.conf"
    included = base.read_text(errors="replace") if base.exists() else ""
    configured = _SEARCH_PATH.findall(f"{included}\n{configuration}") or ["$libdir"]
    directory = str(data.absolute() / HOLD_DIRECTORY).replace("'", "''")
    return f"dynamic_library_path = '{directory}:{configured[-1]}'"


def _hold_subscriptions(data: Path) -> None:
    """Keep the workers of subscriptions from starting, without a restart or a write. Raises OSError.

    They start at the instant of a promotion, and ignore the read-only mode. Before it, a replica can neither disable
    them nor take a lock that they need, and ``max_logical_replication_workers`` would cost two restarts.

    So an empty file hides the library that each worker loads first. The worker exits before it has read its
    subscription, so ``disable_on_error`` does not apply and the slot keeps all changes. PostgreSQL starts another one
    every five seconds. A replica needs the same library to stream.
    """
    (data / HOLD_DIRECTORY).mkdir(exist_ok=True)
    (data / HOLD_DIRECTORY / _LIBRARY).touch()


def _release_subscriptions(data: Path) -> None:
    """Let the workers start. This takes effect without a reload. Raises OSError."""
    if (data / HOLD_DIRECTORY).exists():
        (data / HOLD_DIRECTORY / _LIBRARY).unlink(missing_ok=True)
        (data / HOLD_DIRECTORY).rmdir()
