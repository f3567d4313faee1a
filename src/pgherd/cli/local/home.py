"""The folder of a local cluster and what is where in it.

::

    kubeconfig       for kubectl and everybody else; mode 0600
    settings.json    what this cluster was made with: addresses and port
    programs.yaml    which images localkube runs, and as what
    run/             supervisor, pids, logs of localkube, operator and console, and the console's link
    localkube/       objects, pods, claims, archives, logical backups: the data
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
            program: ["{python}", "-m", "pgherd_instance", program] for program in ("prove-backup", "read-archive")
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
"""The bucket that pods find in a folder instead of a store (``pgherd_instance.config.wal_environment``)."""


@dataclass(frozen=True)
class LocalSettings:
    """``address_range`` lies in 127.0.0.0/8; the API server has its first address."""

    address_range: str
    port: int = PORT

    @property
    def address(self) -> str:
        return str(ipaddress.IPv4Network(self.address_range)[1])

    @property
    def server(self) -> str:
        return f"http://{self.address}:{self.port}"


def default_range() -> str:
    """A range per user, so that two users of a machine do not meet."""
    return f"127.{64 + os.getuid() % 128}.0.0/16"


@dataclass(frozen=True)
class Home:
    """Paths. Nothing is made by naming them."""

    folder: Path

    @property
    def kubeconfig(self) -> Path:
        return self.folder / "kubeconfig"

    @property
    def programs(self) -> Path:
        return self.folder / "programs.yaml"

    @property
    def data(self) -> Path:
        return self.folder / "localkube"

    @property
    def cache(self) -> Path:
        folder = os.environ.get("PGHERD_CACHE")
        return Path(folder).expanduser().absolute() if folder else self.folder / "cache"

    @property
    def settings_file(self) -> Path:
        """There is a cluster as long as it is there."""
        return self.folder / "settings.json"

    @property
    def made(self) -> tuple[Path, ...]:
        """All that ``up`` makes here but the cache, in the order in which it goes.

        The folder may be one that somebody uses for other things, too.
        """
        return (self.folder / "run", self.data, self.kubeconfig, self.programs, self.settings_file)

    @property
    def console_link(self) -> Path:
        return self.folder / "run/console.link"

    def log(self, service: str) -> Path:
        return self.folder / "run" / f"{service}.log"

    @property
    def settings(self) -> LocalSettings | None:
        """None before the first ``up``. Raises LocalError for a file that cannot be read."""
        try:
            return LocalSettings(**json.loads(self.settings_file.read_text()))
        except FileNotFoundError:
            return None
        except (ValueError, TypeError) as error:
            raise LocalError(f"{self.settings_file}: cannot be read ({error}). Cure: pgherd local reset") from None

    def choose(self, address_range: str | None) -> LocalSettings:
        """The settings of this home; of a new one with the range that is asked for.

        Raises LocalError for a range that is none, or is not the one of the data that is there.
        """
        settings = self.settings
        network = _network(address_range) if address_range else None
        if settings is None:
            return LocalSettings(network or default_range())
        if network and network != settings.address_range:
            raise LocalError(
                f"the cluster in {self.folder} has the addresses {settings.address_range}, "
                f"services keep theirs for good. "
                f"Cure: leave --address-range out, or remove the data first: pgherd local reset"
            )
        return settings

    def prepare(self, settings: LocalSettings) -> None:
        """Make the folder and write what localkube reads. Raises OSError."""
        self.folder.mkdir(parents=True, exist_ok=True)
        self.cache.mkdir(parents=True, exist_ok=True)
        replace(self.settings_file, json.dumps(asdict(settings)) + "\n")
        replace(self.programs, yaml.safe_dump({"images": IMAGES}, sort_keys=False))


def image(name: str = IMAGE) -> str:
    """One of our images, of this version."""
    return f"{name}:{__version__}"


def replace(path: Path, text: str) -> None:
    """Write at one stroke: a reader sees the old text or the new one, also after a kill."""
    draft = path.with_suffix(".new")
    draft.write_text(text)
    draft.replace(path)


def _network(text: str) -> str:
    try:
        network = ipaddress.IPv4Network(text)
    except ValueError as error:
        raise LocalError(f"--address-range {text}: {error}. Cure: write for example 127.99.0.0/16") from None
    if not network.is_loopback or network.num_addresses < 64:
        raise LocalError(f"--address-range {text}: must be 64 addresses or more of 127.0.0.0/8, as 127.99.0.0/16")
    return str(network)
