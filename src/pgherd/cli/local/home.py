"""Directory layout of a local cluster.

::

    kubeconfig       for kubectl and other clients; mode 0600
    settings.json    the cluster's address range and port, and whether it has an etcd
    programs.yaml    the local program for each image
    run/             supervisor, pids, logs of localkube, operator and console, and the console's link
    localkube/       objects, pods, claims, archives, logical backups: the data
    etcd/            Patroni's state, with ``up --etcd``
    cache/           downloaded programs ($PGHERD_CACHE puts them elsewhere)
"""

from __future__ import annotations

import ipaddress
import json
import os
from dataclasses import asdict, dataclass
from pathlib import Path

import yaml

from pgherd import __version__
from pgherd.errors import LocalError

IMAGE = "pgherd/postgres"
POOLER = "pgherd/pooler"
LOGICAL_BACKUP = "pgherd/logical-backup"
IMAGES = {
    IMAGE: {
        "command": ["{python}", "-m", "pgherd_instance"],
        "programs": {
            program: ["{python}", "-m", "pgherd_instance", program]
            for program in ("prove-backup", "read-archive", "check-image")
        },
        "packages": [{"kind": "postgresql", "major_from": {"env": ["PGVERSION"], "default": 18}}],
        "hosts": ["CLONE_HOST", "STANDBY_HOST"],
        "folders": {"PGHERD_BUCKETS": "archives"},
    },
    POOLER: {
        "command": ["{python}", "-m", "pgherd_pooler"],
        "packages": [{"kind": "pgbouncer"}, {"kind": "postgresql", "major_from": {"env": [], "default": 18}}],
        "services": ["PGHOST"],
    },
    LOGICAL_BACKUP: {
        "command": ["{python}", "-m", "pgherd_instance", "logical-backup"],
        "packages": [{"kind": "postgresql", "major_from": {"env": ["PG_VERSION"], "default": 18}}],
        "folders": {"LOGICAL_BACKUP_FOLDER": "backups"},
    },
}
PORT = 6443
ARCHIVE = "on-this-machine"
"""Bucket name that pods map to a directory (``pgherd_instance.config.wal_environment``)."""


@dataclass(frozen=True)
class LocalSettings:
    """``address_range`` lies in 127.0.0.0/8; the API server has its first address."""

    address_range: str
    port: int = PORT
    etcd: bool = False

    @property
    def address(self) -> str:
        return str(ipaddress.IPv4Network(self.address_range)[1])

    @property
    def server(self) -> str:
        return f"http://{self.address}:{self.port}"


def default_range() -> str:
    """A range derived from the user ID, so that users of one machine do not collide."""
    return f"127.{64 + os.getuid() % 128}.0.0/16"


@dataclass(frozen=True)
class Home:
    """Paths of a local cluster. Accessing a path does not create it."""

    directory: Path

    @property
    def kubeconfig(self) -> Path:
        return self.directory / "kubeconfig"

    @property
    def programs(self) -> Path:
        return self.directory / "programs.yaml"

    @property
    def data(self) -> Path:
        return self.directory / "localkube"

    @property
    def etcd_data(self) -> Path:
        return self.directory / "etcd"

    @property
    def cache(self) -> Path:
        directory = os.environ.get("PGHERD_CACHE")
        return Path(directory).expanduser().absolute() if directory else self.directory / "cache"

    @property
    def settings_file(self) -> Path:
        """The file whose existence marks a local cluster."""
        return self.directory / "settings.json"

    @property
    def made(self) -> tuple[Path, ...]:
        """Everything that ``up`` creates except the cache, in deletion order.

        The directory may also contain the user's own files.
        """
        return (self.directory / "run", self.data, self.etcd_data, self.kubeconfig, self.programs, self.settings_file)

    @property
    def console_link(self) -> Path:
        return self.directory / "run/console.link"

    def log(self, service: str) -> Path:
        return self.directory / "run" / f"{service}.log"

    @property
    def settings(self) -> LocalSettings | None:
        """None before the first ``up``. Raises LocalError for a file that cannot be read."""
        try:
            return LocalSettings(**json.loads(self.settings_file.read_text()))
        except FileNotFoundError:
            return None
        except (ValueError, TypeError) as error:
            raise LocalError(f"{self.settings_file}: cannot be read ({error}). To fix: pgherd local reset") from None

    def choose(self, address_range: str | None, *, etcd: bool = False) -> LocalSettings:
        """The stored settings, or the requested ones for a new cluster.

        Raises LocalError if the range is invalid, or the request differs from the stored settings.
        """
        settings = self.settings
        network = _network(address_range) if address_range else None
        if settings is None:
            return LocalSettings(network or default_range(), etcd=etcd)
        if etcd and not settings.etcd:
            raise LocalError(
                f"the cluster in {self.directory} was created without etcd, and cannot move there. To fix: omit --etcd,"
                " set PGHERD_HOME to another directory, or delete the data first: pgherd local reset"
            )
        if network and network != settings.address_range:
            raise LocalError(
                f"the cluster in {self.directory} has the addresses {settings.address_range}, which cannot be changed."
                " To fix: omit --address-range, or delete the data first: pgherd local reset"
            )
        return settings

    def prepare(self, settings: LocalSettings) -> None:
        """Create the directory and write localkube's configuration. Raises OSError."""
        from localkube import whole_files  # each command imports this module, and only `up` needs localkube

        self.directory.mkdir(parents=True, exist_ok=True)
        self.cache.mkdir(parents=True, exist_ok=True)
        whole_files.write(self.settings_file, json.dumps(asdict(settings)) + "\n")
        whole_files.write(self.programs, yaml.safe_dump({"images": IMAGES}, sort_keys=False))


def image(name: str = IMAGE) -> str:
    """The image name, tagged with this version."""
    return f"{name}:{__version__}"


def _network(text: str) -> str:
    try:
        network = ipaddress.IPv4Network(text)
    except ValueError as error:
        raise LocalError(f"--address-range {text}: {error}. To fix: write for example 127.99.0.0/16") from None
    if not network.is_loopback or network.num_addresses < 64:
        raise LocalError(f"--address-range {text}: must be 64 addresses or more of 127.0.0.0/8, such as 127.99.0.0/16")
    return str(network)
