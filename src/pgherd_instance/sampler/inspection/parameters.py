"""Compares the desired parameters with the configuration files and the running server. Pure.

A parameter is in force if the last line for it has the desired value, and the server has loaded that line. Words are
compared only with the files, because PostgreSQL respells them: ``iso`` becomes ``ISO, MDY``.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from pathlib import PurePath
from typing import NamedTuple

from patroni.utils import compare_values

from pgherd_instance.sampler import settings
from pgjobs import writer
from pgjobs.inspection import READ_ONLY, StartObstacle
from pgjobs.member_settings import LIMITS

# A session sees the server's value unless it has its own, or the parameter is fixed when a session starts.
QUERY = """
SELECT json_build_array(
    (SELECT json_object_agg(lower(name), json_build_array(
        coalesce(reset_val, ''), vartype, coalesce(unit, ''), coalesce(sourcefile, ''), context = 'postmaster',
        source IN ('default', 'configuration file', 'command line') AND context NOT LIKE '%backend'))
     FROM pg_settings),
    (SELECT coalesce(json_agg(json_build_array(
        coalesce(lower(name), ''), coalesce(setting, ''), coalesce(sourcefile, ''), sourceline, coalesce(error, ''))
        ORDER BY seqno), '[]')
     FROM pg_file_settings))
"""
ALTERED, OF_PATRONI, OF_INITDB = "postgresql.auto.conf", "postgresql.conf", "postgresql.base.conf"
_CORRECT = "To fix: correct or remove it in spec.postgresql.parameters"
_UNASKED = {
    OF_PATRONI: (
        "hba_file", "ident_file", "hosts_file", "hot_standby_feedback", "synchronous_standby_names", "primary_",
        "recovery_", "restore_command", "archive_cleanup_command",
    ),
    OF_INITDB: (
        "lc_", "datestyle", "timezone", "log_timezone", "default_text_search_config", "dynamic_shared_memory_type",
        "max_", "min_wal_size", "shared_buffers", "password_encryption", "autovacuum_worker_slots", "log_file_mode",
    ),
}  # fmt: skip
"""The prefixes of the parameters that a file's author adds to it."""
_SYNONYMS = {("wal_level", "hot_standby"): "replica"}
_AUTOMATIC = ("-1", "0")
"""Values with which the server may choose a size at its start, as for ``wal_buffers``."""


class Running(NamedTuple):
    """A row of ``pg_settings``. ``is_visible`` is False if this session may have another value than the server."""

    value: str
    kind: str
    unit: str
    file: str
    needs_restart: bool
    is_visible: bool


class Line(NamedTuple):
    """A row of ``pg_file_settings``."""

    name: str
    value: str
    file: str
    number: int | None
    error: str

    @property
    def file_name(self) -> str:
        return PurePath(self.file or OF_PATRONI).name

    @property
    def place(self) -> str:
        return f"line {self.number} of {self.file_name}" if self.number else self.file_name


class Parameters(NamedTuple):
    running: dict[str, Running]
    lines: list[Line]

    @property
    def is_read_only(self) -> bool:
        """True if that is the server's default, and not only that of this session's role or database."""
        default = self.running[READ_ONLY]
        return default.is_visible and default.value == "on"


def differences(
    desired: Mapping[str, str], found: Parameters, own_lines: Collection[int] = ()
) -> Iterator[str | StartObstacle]:
    """Describe each parameter that is not as desired, or that something else than Patroni has set.

    ``own_lines`` are the numbers of the lines that the pod itself has added to Patroni's file.
    """
    if errors := [line for line in found.lines if _is_fatal(line, found.running.get(line.name))]:
        for line in errors:
            if line.file_name == OF_PATRONI and desired.get(line.name) == line.value and line.name:
                yield f"{line.name} is not valid: {line.error}. To fix: correct it in spec.postgresql.parameters"
                continue
            subject = f"{line.name} in {line.place}" if line.name else line.place
            obstacle = StartObstacle(f"{subject}: {line.error}", "correct or restore the file", outlives_pod=True)
            # Patroni writes its own file before each start.
            yield str(obstacle) if line.file_name == OF_PATRONI else obstacle
        return
    last = {line.name: line for line in found.lines}
    loaded = (name for name, running in found.running.items() if running.file.endswith(ALTERED))
    own = (name for name, line in last.items() if line.file_name == OF_PATRONI and line.number in own_lines)
    # The record changes several times in a switch, and each reload follows a moment later.
    for name in sorted({*desired, *last, *loaded} - {writer.PARAMETER, *own}):
        if difference := _difference(name, desired.get(name), last.get(name), found.running.get(name)):
            yield difference


def _is_fatal(line: Line, running: Running | None) -> bool:
    """A change that waits for a restart is reported as an error too."""
    needs_restart = running.needs_restart if running else "without restarting" in line.error
    return bool(line.error) and not needs_restart


def _difference(name: str, desired: str | None, line: Line | None, running: Running | None) -> str:
    if desired is not None:
        desired = _SYNONYMS.get((name, desired), desired)
    subject = f"parameter {name}{_shown(running)}"
    if line is not None and not _is_expected(line, desired, running):
        return _foreign(subject, line, desired)
    if line is None and desired is not None:
        if running is None and "." not in name:
            return f"{subject} does not exist in this version of PostgreSQL. {_CORRECT}"
        return _ignored(subject)
    if running is None or _is_loaded(line, running):
        return ""
    if running.needs_restart:
        return f"{subject} waits for a restart. To fix: run pgherd restart, unless the condition Progressing plans one"
    return f"{subject} was changed without a reload. To fix: SELECT pg_reload_conf()"


def _is_expected(line: Line, desired: str | None, running: Running | None) -> bool:
    if desired is None:
        return line.name.startswith(_UNASKED.get(line.file_name, ()))
    return desired == line.value or (running is not None and _has(running, desired) and _has(running, line.value))


def _foreign(subject: str, line: Line, desired: str | None) -> str:
    if line.file_name == ALTERED:
        overrides = ", which overrides the cluster's value" if desired is not None else " instead of the manifest"
        fix = f"ALTER SYSTEM RESET {line.name} and SELECT pg_reload_conf() on that member"
        return f"{subject} is set by ALTER SYSTEM{overrides}. To fix: {fix}"
    if desired is not None:
        return _raised(subject) if _is_raised(line, desired) else _ignored(subject)
    fix = "remove that line and reload. To keep the value, add it to spec.postgresql.parameters"
    return f"{subject} is set in {line.place} instead of the manifest. To fix: {fix}"


def _is_raised(line: Line, desired: str) -> bool:
    are_numbers = line.value.isdecimal() and desired.isdecimal()
    return line.name in LIMITS and are_numbers and int(line.value) > int(desired)


def _raised(subject: str) -> str:
    cause = "Patroni raises it to its own minimum, and on a standby to the value of the source"
    return f"{subject} is higher than configured: {cause}. To fix: set this value in spec.postgresql.parameters"


def _ignored(subject: str) -> str:
    cause = f"Patroni has dropped or corrected an invalid value, or {OF_PATRONI} was edited"
    return f"{subject} is not as configured: {cause}. {_CORRECT}, or run patronictl reload $SCOPE in the pod"


def _is_loaded(line: Line | None, running: Running) -> bool:
    if line is None:
        return False
    if not running.is_visible or _has(running, line.value):
        return True
    if running.needs_restart:
        return not line.error and (bool(running.file) or line.value in _AUTOMATIC)
    return running.kind in ("string", "enum") and running.file == line.file


def _has(running: Running, value: str) -> bool:
    """``pg_settings`` has only six digits of a real number."""
    if running.kind == "real" and value.replace(".", "", 1).isdecimal():
        value = f"{float(value):g}"
    return bool(compare_values(running.kind, running.unit or None, running.value, value))


def _shown(running: Running | None) -> str:
    if running is None or running.kind == "string":
        return ""
    return f" (now {settings.Setting(running.value, running.unit)})"
