"""Files through which the archive's programs get the operator's settings while the pod runs.

Patroni writes them when its dynamic configuration changes (:mod:`pgjobs.member_settings`). The retention replaces
variables in the archives' directories, so ``pgarchive`` in a shell applies the same one as the backup program.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any

from pgarchive.system.numbers import NUMBERS
from pgherd_instance.system import whole_files
from pgjobs.member_settings import EXPIRE_EARLIER, OWN_VALUE, RETAIN, RETAIN_IN_COPY, RETENTION_VARIABLES, unpacked


def note_own_retention(own: Path, variables: Mapping[str, str]) -> None:
    """Record the retention in the pod's variables, which applies whenever the operator names none."""
    given = {name: variables[name] for name in RETENTION_VARIABLES if name in variables}
    whole_files.write(own.with_suffix(".retention"), json.dumps(given))


def apply_retention(own: Path, copy: Path | None, setting: Mapping[str, str] | None) -> None:
    """Write the retention to the directories of variables. Raises OSError."""
    given = json.loads(own.with_suffix(".retention").read_text())
    given |= {name: value for name, value in (setting or {}).items() if value != OWN_VALUE}
    retain = given.get(RETAIN) or str(NUMBERS[RETAIN].default)
    for directory, number in ((own, retain), (copy, given.get(RETAIN_IN_COPY) or retain)):
        if directory is not None:
            _set(directory / RETAIN, number)
            _set(directory / EXPIRE_EARLIER, given.get(EXPIRE_EARLIER, ""))


def _set(file: Path, value: str) -> None:
    """No file appears and vanishes in the directory, because that would fail a program that is reading it."""
    present = ""
    with suppress(FileNotFoundError):
        present = file.read_text()
    if present != value:
        new = file.parent.with_suffix(".new")
        whole_files.write(new, value, 0o600)
        new.replace(file)


def note_manifest(own: Path, setting: str) -> None:
    """Keep the manifest for the backup program. Raises OSError."""
    whole_files.write(own.with_suffix(".manifest"), setting, 0o600)


def noted_manifest(own: Path) -> dict[str, Any] | None:
    """Return what :func:`note_manifest` got, or None."""
    try:
        return unpacked(own.with_suffix(".manifest").read_text())
    except OSError:
        return None
