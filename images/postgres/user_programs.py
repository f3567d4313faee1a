"""Build step: puts wrappers for the newest PostgreSQL's tools on the PATH.

They set a default host and user, because `kubectl exec` may run as root or as an ID without a database role.
"""

from __future__ import annotations

from pathlib import Path

POSTGRESQL = Path("/usr/lib/postgresql")
PROGRAMS = Path("/usr/local/bin")
DEFAULTS = ': "${PGHOST:=/run/postgresql}" "${PGUSER:=${PGUSER_SUPERUSER:-postgres}}"; export PGHOST PGUSER'

if __name__ == "__main__":
    newest = max(POSTGRESQL.iterdir(), key=lambda folder: int(folder.name))
    for program in (newest / "bin").iterdir():
        wrapper = PROGRAMS / program.name
        wrapper.write_text(f'#!/bin/sh\n{DEFAULTS}\nexec {program} "$@"\n')
        wrapper.chmod(0o755)
