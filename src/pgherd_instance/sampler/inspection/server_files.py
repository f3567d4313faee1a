"""Checks the files that PostgreSQL reads only at a reload or a start. Until then, their damage shows nowhere."""

from __future__ import annotations

import os
import ssl
import stat
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path

from pgherd_instance.postgres import gate
from pgherd_instance.sampler.server import Connection
from pgjobs.inspection import StartObstacle

_RULE_ERRORS = """
SELECT coalesce(json_agg(json_build_array(line_number, split_part(error, ': ', 1))), '[]')
FROM pg_hba_file_rules WHERE error IS NOT NULL
"""
_REWRITE = "run patronictl reload $SCOPE in the pod, which writes the file again"
_WRITTEN = (
    ".", "base", "global/pg_control", "global/pg_filenode.map", "pg_commit_ts", "pg_logical/mappings",
    "pg_logical/snapshots", "pg_multixact/members", "pg_multixact/offsets", "pg_notify", "pg_replslot", "pg_snapshots",
    "pg_subtrans", "pg_twophase", "pg_wal", "pg_xact",
)  # fmt: skip
_ESSENTIAL = {**dict.fromkeys(_WRITTEN, os.R_OK | os.W_OK), "PG_VERSION": os.R_OK, "pg_tblspc": os.R_OK}
_TOO_OPEN = stat.S_IWGRP | stat.S_IRWXO


def access_rules(server: Connection, file: Path, desired: Sequence[str]) -> Iterator[str]:
    """Describe how the file differs from the desired lines. Lines are not quoted: they can hold an LDAP password."""
    try:
        present = _rules(gate.without_own_lines(file.read_text(errors="replace")))
    except OSError as error:
        yield f"{file.name} cannot be read: {error.strerror}. To fix: {_REWRITE}"
        return
    if desired and present != _rules("\n".join(desired)):
        yield f"{file.name} was edited. To fix: put the rules into spec.patroni.pg_hba, or {_REWRITE}"
    for number, problem in server.read_as_superuser(_RULE_ERRORS, list[tuple[int, str]]):
        yield f"PostgreSQL cannot load line {number} of {file.name}: {problem}. To fix: correct that rule"


def _rules(text: str) -> list[list[str]]:
    return [words for line in text.splitlines() if (words := line.split()) and not words[0].startswith("#")]


def data_directory(data: Path) -> Iterator[StartObstacle]:
    """Describe what is missing, read-only or too open. Raises OSError."""
    mode = stat.S_IMODE(data.stat().st_mode)
    if mode & _TOO_OPEN:
        yield StartObstacle(f"the data directory has the permissions {mode:o}", f"chmod 700 {data}", outlives_pod=False)
    if unusable := [name for name, access in _ESSENTIAL.items() if not os.access(data / name, access)]:
        fix = "restore the permissions or the mount. If files are lost, switch over and reinitialize the member"
        yield StartObstacle(f"{data / unusable[0]} is missing or not accessible", fix, outlives_pod=True)


def certificate(data: Path, values: Mapping[str, str]) -> Iterator[StartObstacle]:
    """Load the certificate and its key, as the server with these parameters would."""
    if values["ssl"] != "on" or values["ssl_passphrase_command"]:
        return
    chain, key = data / values["ssl_cert_file"], data / values["ssl_key_file"]
    try:
        ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER).load_cert_chain(chain, key, password="")
    except OSError:
        fix = "correct their Secret. If the pod has created them, delete the pod"
        yield StartObstacle(f"the TLS certificate {chain} or its key is missing or unusable", fix, outlives_pod=False)
        return
    if key.stat().st_mode & _TOO_OPEN:
        yield StartObstacle("the permissions of the TLS key are too open", f"chmod 600 {key}", outlives_pod=False)
