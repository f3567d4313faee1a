"""The folders of an upgrade, and PostgreSQL's programs of several major versions.

All folders lie beside the data folder, on the same volume: hard links need it, and the exchange is a rename.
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
from pgherd_instance.data import tablespaces
from pgherd_instance.errors import InstanceError
from pgherd_instance.signals import WATCHED

CONTROL = "global/pg_control"
SPARE = "spare"


@dataclass(frozen=True)
class Place:
    """``data`` is the data folder; ``installed`` has one folder for each major version."""

    data: Path
    installed: Path
    superuser: Role = field(repr=False)

    @classmethod
    def of(cls, environment: Environment) -> Place:
        return cls(environment.paths.data, environment.paths.real("/usr/lib/postgresql"), environment.superuser)

    @classmethod
    def configured(cls, patroni: Mapping[str, Any]) -> Place:
        """From the content of patroni.yml."""
        postgresql = patroni["postgresql"]
        superuser = postgresql["authentication"]["superuser"]
        installed = Path(postgresql["bin_dir"]).parent.parent
        return cls(Path(postgresql["data_dir"]), installed, Role(superuser["username"], superuser["password"]))

    @property
    def new(self) -> Path:
        """What is being made."""
        return self.data.with_name(f"{self.data.name}_new")

    @property
    def old(self) -> Path:
        """What was exchanged and can go: its files are links to those of the new data."""
        return self.data.with_name(f"{self.data.name}_old")

    def kept(self, major: str) -> Path:
        """Whole data of another version, which no link touches."""
        return self.data.with_name(f"{self.data.name}_{major}")

    def spare(self, identifier: str) -> Path:
        """Whole data that another member has, too, and perhaps more of them."""
        return self.kept(f"{SPARE}_{identifier}")

    @property
    def folder(self) -> Path:
        """Journal, snapshot, and the working folder of ``pg_upgrade``."""
        return self.data.with_name("upgrade")

    def program(self, major: str, name: str) -> str:
        return str(self.installed / major / "bin" / name)

    def has(self, major: str) -> bool:
        return (self.installed / major / "bin" / "pg_upgrade").exists()

    def environment(self) -> dict[str, str]:
        """For PostgreSQL's programs: no connection settings but the password, messages in English."""
        kept = {name: value for name, value in os.environ.items() if not name.startswith("PG")}
        return {**kept, "PGPASSWORD": self.superuser.password, "LC_ALL": "C"}


def run(place: Place, command: list[str], folder: Path | None = None) -> subprocess.CompletedProcess[str]:
    """Run one of PostgreSQL's programs to its end; a failure is a result."""
    return subprocess.run(
        command,
        capture_output=True,
        text=True,
        errors="replace",
        env=place.environment(),
        cwd=folder or place.data.parent,
        stdin=subprocess.DEVNULL,
        preexec_fn=_unblock,
        check=False,
    )


def _unblock() -> None:
    """The main program holds its signals back; PostgreSQL needs its own."""
    signal.pthread_sigmask(signal.SIG_UNBLOCK, WATCHED)


def major_of(data: Path) -> str:
    """'' when there are no data."""
    try:
        return (data / "PG_VERSION").read_text().strip()
    except OSError:
        return ""


def control(place: Place, data: Path) -> Mapping[str, str]:
    """What ``pg_controldata`` says; empty when the folder holds no data that could be started."""
    major = major_of(data)
    if not major or not (data / CONTROL).exists() or not place.has(major):
        return {}
    answer = run(place, [place.program(major, "pg_controldata"), str(data)])
    if answer.returncode:
        return {}
    lines = (line.partition(":") for line in answer.stdout.splitlines())
    return {name: value.strip() for name, _, value in lines}


def identifier(place: Place, data: Path) -> str:
    """The system identifier of the data; '' when there are none."""
    return control(place, data).get("Database system identifier", "")


def kept(place: Place) -> list[Path]:
    """Whole data of other versions, which no link touches."""
    folders = place.data.parent.glob(f"{place.data.name}_*")
    return [folder for folder in folders if folder.name.rpartition("_")[2].isdigit()]


def is_spare(folder: Path) -> bool:
    """True for data that do not return by themselves, because another member has them, too."""
    return folder.name.split("_")[-2] == SPARE


def require_none_kept(place: Place) -> None:
    """Raises InstanceError while former data are here: they may be somebody's way back, and would be replaced."""
    if kept(place):
        raise InstanceError("former data are kept here already. Cure: confirm what came of them, or return to them")


def remove_new(place: Place) -> None:
    """What was being made when its program ended. It may be as large as the data, and lie in two folders, which have
    links to the same files: a copy on its way to another version."""
    for folder in (place.new, replace(place, data=place.new).new):
        remove(folder)


def remove(folder: Path) -> None:
    """With what it has in tablespaces. The control file goes before the rest: a folder that is half removed must not
    look like data."""
    if major := major_of(folder):
        tablespaces.remove(folder, major)
    for name in (CONTROL, f"{CONTROL}.old"):
        (folder / name).unlink(missing_ok=True)
    if folder.is_symlink():
        raise InstanceError(f"{folder} is a link; remove it by hand")
    if folder.exists():
        shutil.rmtree(folder)
