"""The directories of an upgrade, and the PostgreSQL binaries of each major version.

All directories are siblings of the data directory, because hard links and renames require one file system.
"""

from __future__ import annotations

import os
import shutil
import signal
import subprocess
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

from pgherd_instance.config.environment import Environment, Role
from pgherd_instance.system import tablespaces
from pgherd_instance.system.errors import InstanceError
from pgherd_instance.system.signals import WATCHED

CONTROL = "global/pg_control"
SPARE = "spare"


@dataclass(frozen=True)
class VolumeLayout:
    """``data`` is the data directory. ``installed`` has one subdirectory per major version."""

    data: Path
    installed: Path
    superuser: Role = field(repr=False)

    @classmethod
    def of(cls, environment: Environment) -> VolumeLayout:
        return cls(environment.paths.data, environment.paths.installed, environment.superuser)

    @classmethod
    def configured(cls, patroni: Mapping[str, Any]) -> VolumeLayout:
        """Build it from the content of patroni.yml."""
        postgresql = patroni["postgresql"]
        superuser = postgresql["authentication"]["superuser"]
        installed = Path(postgresql["bin_dir"]).parent.parent
        return cls(Path(postgresql["data_dir"]), installed, Role(superuser["username"], superuser["password"]))

    @property
    def new(self) -> Path:
        """The directory in which the new data is built."""
        return self.data.with_name(f"{self.data.name}_new")

    @property
    def old(self) -> Path:
        """The swapped-out directory. It can be deleted, because its files are hard links shared with the new data."""
        return self.data.with_name(f"{self.data.name}_old")

    def kept(self, major: str) -> Path:
        """Return the directory for complete data of another version, which shares no hard links."""
        return self.data.with_name(f"{self.data.name}_{major}")

    def spare(self, identifier: str) -> Path:
        """Return the directory for complete data of which another member has an equal or newer copy."""
        return self.kept(f"{SPARE}_{identifier}")

    @property
    def directory(self) -> Path:
        """The upgrade directory, with the journal, the snapshot and the work files of ``pg_upgrade``."""
        return self.data.with_name("upgrade")

    def program(self, major: str, name: str) -> str:
        return str(self.installed / major / "bin" / name)

    def has(self, major: str) -> bool:
        return (self.installed / major / "bin" / "pg_upgrade").exists()

    def environment(self) -> dict[str, str]:
        """Return the environment for PostgreSQL's tools: English messages, and no libpq setting but the password."""
        kept = {name: value for name, value in os.environ.items() if not name.startswith("PG")}
        return {**kept, "PGPASSWORD": self.superuser.password, "LC_ALL": "C"}


def run(layout: VolumeLayout, command: list[str], directory: Path | None = None) -> subprocess.CompletedProcess[str]:
    """Run a PostgreSQL tool to completion. A failure is returned, not raised."""
    return subprocess.run(
        command,
        capture_output=True,
        text=True,
        errors="replace",
        env=layout.environment(),
        cwd=directory or layout.data.parent,
        stdin=subprocess.DEVNULL,
        preexec_fn=_unblock,
        check=False,
    )


def _unblock() -> None:
    """Unblock the signals that the main program blocks, because PostgreSQL needs them."""
    signal.pthread_sigmask(signal.SIG_UNBLOCK, WATCHED)


def major_of(data: Path) -> str:
    """Return the major version of the data, or '' if there is none."""
    try:
        return (data / "PG_VERSION").read_text().strip()
    except OSError:
        return ""


def control(layout: VolumeLayout, data: Path) -> Mapping[str, str]:
    """Return the output of ``pg_controldata``; empty if the directory has no startable data."""
    major = major_of(data)
    if not major or not (data / CONTROL).exists() or not layout.has(major):
        return {}
    answer = run(layout, [layout.program(major, "pg_controldata"), str(data)])
    if answer.returncode:
        return {}
    lines = (line.partition(":") for line in answer.stdout.splitlines())
    return {name: value.strip() for name, _, value in lines}


def identifier(layout: VolumeLayout, data: Path) -> str:
    """Return the system identifier of the data, or '' if there is none."""
    return control(layout, data).get("Database system identifier", "")


def kept(layout: VolumeLayout) -> list[Path]:
    """Return all directories with kept data, including spares."""
    directories = layout.data.parent.glob(f"{layout.data.name}_*")
    return [directory for directory in directories if directory.name.rpartition("_")[2].isdigit()]


def is_spare(directory: Path) -> bool:
    """Return True for data that is never swapped in automatically, because another member also has it."""
    return directory.name.split("_")[-2] == SPARE


def require_none_kept(layout: VolumeLayout) -> None:
    """Raise InstanceError if previous data is kept here. It would be overwritten, and a rollback may need it."""
    if kept(layout):
        raise InstanceError(
            "this member still keeps previous data. To fix: confirm or undo the last upgrade or restore"
        )


def remove_new(layout: VolumeLayout) -> None:
    """Remove unfinished new data, which may be as large as the database.

    A copy that was being upgraded occupies two directories, with hard links to the same files.
    """
    for directory in (layout.new, replace(layout, data=layout.new).new):
        remove(directory)


def remove(directory: Path) -> None:
    """Remove a data directory and its tablespaces. The control file goes early, so leftovers never look valid."""
    if major := major_of(directory):
        tablespaces.remove(directory, major)
    for name in (CONTROL, f"{CONTROL}.old"):
        (directory / name).unlink(missing_ok=True)
    if directory.is_symlink():
        raise InstanceError(f"{directory} is a link; remove it by hand")
    if directory.exists():
        shutil.rmtree(directory)
