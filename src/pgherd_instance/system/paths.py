"""Paths in the pod.

The Spilo contract uses absolute paths (spec instance 1.1), which are valid as they are in a container. A pod that runs
without a mount namespace gets a directory in ``PGHERD_POD_ROOT``, and all paths are resolved below it.

Unix sockets are the exception, because the kernel limits their path to 107 bytes. If the pod's directory is too deep,
sockets go into a short private directory, and ``/run/postgresql`` links to it.
"""

from __future__ import annotations

import hashlib
import os
import tempfile
from dataclasses import dataclass
from pathlib import Path, PurePosixPath

SOCKET_PATH_LIMIT = 107
SOCKET_NAME = ".s.PGSQL."
INSTALLED = "/usr/lib/postgresql"


@dataclass(frozen=True)
class Paths:
    """Unresolved paths of the contract. ``root`` is the pod's directory, or None in a container."""

    root: Path | None = None
    home: str = "/home/postgres"
    pgroot: str = "/home/postgres/pgdata/pgroot"
    pgdata: str = "/home/postgres/pgdata/pgroot/data"
    pglog: str = "/home/postgres/pgdata/pgroot/pg_log"
    run: str = "/run"

    def real(self, path: str | PurePosixPath) -> Path:
        """Resolve a path of the contract on this machine. A path that is already below the root is unchanged."""
        given = Path(path)
        if self.root is None or given.is_relative_to(self.root) or not given.is_absolute():
            return given
        return self.root / given.relative_to("/")

    @property
    def data(self) -> Path:
        return self.real(self.pgdata)

    @property
    def log(self) -> Path:
        return self.real(self.pglog)

    @property
    def run_dir(self) -> Path:
        return self.real(self.run)

    @property
    def certificates(self) -> Path:
        return self.run_dir / "certs"

    @property
    def patroni_yml(self) -> Path:
        return self.run_dir / "postgres.yml"

    @property
    def pgpass(self) -> Path:
        """The password file. It stays in the pod's directory even if the socket does not."""
        promised = self.run_dir / "postgresql"
        return (promised if self.sockets(65535) == promised else self.run_dir) / "pgpass"

    @property
    def scripts(self) -> Path:
        return self.real("/scripts")

    @property
    def user_programs(self) -> Path:
        """The directory of ``patronictl`` and ``psql``. Written only below a pod root; an image has its own."""
        return self.real("/usr/bin")

    @property
    def combined(self) -> Path:
        """The root of PostgreSQL with ``spec.extensions`` (:mod:`pgherd_instance.postgres.extended_installation`)."""
        return self.real("/opt/postgresql/root")

    @property
    def installed(self) -> Path:
        """The directory with one installation per major version. It includes the extensions once they are combined."""
        extended = self.combined / INSTALLED.lstrip("/")
        return extended if extended.exists() else self.real(INSTALLED)

    def bin_dir(self, major: str) -> Path:
        return self.installed / major / "bin"

    def programs(self, directory: str) -> Path:
        """Resolve a ``bin_dir`` from the user's configuration."""
        given = PurePosixPath(directory)
        return self.installed / given.relative_to(INSTALLED) if given.is_relative_to(INSTALLED) else self.real(given)

    def sockets(self, port: int) -> Path:
        """Return the directory of PostgreSQL's Unix socket, which is always short enough."""
        desired = self.run_dir / "postgresql"
        if len(os.fsencode(desired / f"{SOCKET_NAME}{port}")) <= SOCKET_PATH_LIMIT:
            return desired
        name = hashlib.sha256(os.fsencode(desired)).hexdigest()[:12]
        return Path(tempfile.gettempdir()) / f"pgherd-{os.getuid()}" / name
