"""PostgreSQL's programs, for each installed major version."""

from __future__ import annotations

import os
import signal
import subprocess
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from pgherd_instance.config.environment import Environment, Role
from pgherd_instance.system.signals import WATCHED
from pgherd_instance.system.volume import VolumeLayout


@dataclass(frozen=True)
class InstanceLayout(VolumeLayout):
    """The volume, and what is needed to run programs on it. ``installed`` has one subdirectory per major version."""

    data: Path
    installed: Path
    superuser: Role = field(repr=False)

    @classmethod
    def of(cls, environment: Environment) -> InstanceLayout:
        return cls(environment.paths.data, environment.paths.installed, environment.superuser)

    @classmethod
    def configured(cls, patroni: Mapping[str, Any]) -> InstanceLayout:
        """Build it from the content of patroni.yml."""
        postgresql = patroni["postgresql"]
        superuser = postgresql["authentication"]["superuser"]
        installed = Path(postgresql["bin_dir"]).parent.parent
        return cls(Path(postgresql["data_dir"]), installed, Role(superuser["username"], superuser["password"]))

    def bin_dir(self, major: str) -> Path:
        return self.installed / major / "bin"

    def program(self, major: str, name: str) -> str:
        return str(self.bin_dir(major) / name)

    def has(self, major: str) -> bool:
        return (self.bin_dir(major) / "pg_upgrade").exists()

    def environment(self) -> dict[str, str]:
        """Return the environment for PostgreSQL's tools: English messages, and no libpq setting but the password."""
        kept = {name: value for name, value in os.environ.items() if not name.startswith("PG")}
        return {**kept, "PGPASSWORD": self.superuser.password, "LC_ALL": "C"}


def run(
    layout: InstanceLayout, command: list[str], directory: Path | None = None, stdin: str = ""
) -> subprocess.CompletedProcess[str]:
    """Run a PostgreSQL tool to completion. A failure is returned, not raised."""
    return subprocess.run(
        command,
        capture_output=True,
        text=True,
        errors="replace",
        env=layout.environment(),
        cwd=directory or layout.root,
        input=stdin,
        preexec_fn=_unblock,
        check=False,
    )


def _unblock() -> None:
    """Unblock the signals that the main program blocks, because PostgreSQL needs them."""
    signal.pthread_sigmask(signal.SIG_UNBLOCK, WATCHED)
