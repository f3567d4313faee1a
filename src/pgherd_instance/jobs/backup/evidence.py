"""Finds evidence of damaged data in the log of a proof's server.

Invariant: only such evidence blames a backup. A server also fails without memory, disk space, a library or a locale,
and a list of those causes would never be complete.
"""

from __future__ import annotations

import re
from dataclasses import dataclass

from pgdiagnosis import log_texts

SETTINGS = {"log_line_prefix": "%m [%p] %b %e ", "lc_messages": "C", "log_min_messages": "warning"}
"""Parameters that give the log the form that is read here."""
LONGEST = 600
"""Characters that are kept of a message."""

_RECORD = re.compile(
    r"\[(?P<pid>\d+)\] (?P<process>[a-z /]*) (?P<state>[0-9A-Z]{5}) (?:ERROR|FATAL|PANIC):  (?P<message>.*)"
)
_STARTUP = re.compile(r"\[(\d+)\]  00000 LOG:  database system was ")
"""The first message of the startup process. PostgreSQL 12 does not log the type of a process."""
_CORRUPTED = ("XX001", "XX002")
_FILE_OF_THE_DATA = re.compile(r'"(?:base|global|pg_tblspc)/|^could not access status of transaction')
_UNFETCHED = re.compile(r'could not restore file "([^"]+)" from archive')
_NEEDS_A_LIBRARY = re.compile(r"resource manager with ID|could not load library")


@dataclass
class Evidence:
    """``damage`` is the first message that proves damage. ``error`` is the first of any kind.

    ``unfetched`` names a WAL file that the restore command failed on. The log does not tell whose fault that is.
    """

    damage: str = ""
    error: str = ""
    unfetched: str = ""
    startup_pid: str = ""

    def add(self, line: str) -> None:
        if startup := _STARTUP.search(line):
            self.startup_pid = startup[1]
        record = _RECORD.search(line)
        # Class 57 has the messages of a shutdown.
        if record is None or record["state"].startswith("57"):
            return
        message = log_texts.error_message(record["message"].strip(), record["state"], "")[:LONGEST]
        self.error = self.error or message
        process = "startup" if record["pid"] == self.startup_pid else record["process"]
        if file := _UNFETCHED.match(message):
            self.unfetched = file[1]
        elif _is_damage(process, record["state"], message):
            self.damage = self.damage or message


def _is_damage(process: str, state: str, message: str) -> bool:
    if state in _CORRUPTED or message.startswith("incorrect checksum in control file"):
        return True
    if state == "58P01":
        return bool(_FILE_OF_THE_DATA.search(message))
    # Recovery reports missing WAL, and WAL that does not fit the data, with these general codes.
    return process == "startup" and state in ("XX000", "55000") and not _NEEDS_A_LIBRARY.match(message)
