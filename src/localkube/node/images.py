"""Which images this machine can run, and as what: the stand-in for a registry.

The file given at start (``localkube serve --config programs.yaml``) says, per image name::

    images:
      pgherd/postgres:                       # any tag and digest; "pgherd/postgres:1.2" would match that tag only
        command: ["{python}", -m, pgherd_instance]     # the entrypoint, unless the container has its own command
        env: {TZ: UTC}                       # variables of the image; the container's own win
        programs:                            # further names on the container's PATH
          patronictl: ["{python}", -c, "from patroni.ctl import ctl; ctl()"]
        packages:
        - kind: postgresql                   # appears as /usr/lib/postgresql/MAJOR; its bin directory is on the PATH
          major_from: {env: [PGVERSION], default: 18}  # the first variable of the container that is set
          lacks: [12]                        # a container that asks for one of these versions does not start
          installed: {17: /opt/pg17}         # folders of this machine that replace the pinned builds
        - kind: pgbouncer                    # appears as /usr/sbin/pgbouncer
        services: [PGHOST]                   # variables that name a service and get its address: there is no DNS
        hosts: [STANDBY_HOST]                # the same for variables that may also name a host of the world outside
        folders: {BACKUPS: backups}          # unless the pod sets them, they get a path in localkube's home

``{python}`` is an interpreter that a pod's user can run and that finds the packages of this environment. Nothing is
ever downloaded by image name.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any


class ImageConfigError(Exception):
    """The file of images is wrong; the message names the place."""


@dataclass(frozen=True)
class Image:
    name: str
    command: tuple[str, ...]
    programs: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    variables: Mapping[str, str] = field(default_factory=dict)
    major_variables: tuple[str, ...] = ()
    default_major: int = 0
    """0: the image brings no PostgreSQL."""
    lacking_majors: tuple[int, ...] = ()
    installed: Mapping[int, Path] = field(default_factory=dict)
    """Installations that replace the pinned builds, by major version."""
    pgbouncer: bool = False
    services: tuple[str, ...] = ()
    """Variables whose value, the name of a service, is replaced by its address."""
    hosts: tuple[str, ...] = ()
    """Like ``services``, but a value that names no Service is kept."""
    folders: Mapping[str, str] = field(default_factory=dict)
    """Variables that get a directory of localkube's home."""

    def postgresql_major(self, environment: Mapping[str, str]) -> int:
        """The major that a container asks for, 0 for none. A value like ``16.4`` counts as 16."""
        for name in self.major_variables:
            text = environment.get(name, "").split(".")[0]
            if text.isdigit():
                return int(text)
        return self.default_major


@dataclass(frozen=True)
class Images:
    known: Mapping[str, Image]

    @classmethod
    def from_config(cls, config: Mapping[str, Any]) -> Images:
        images = config.get("images") or {}
        if not isinstance(images, Mapping):
            raise ImageConfigError("images: must map image names to programs")
        return cls({str(name): _image(str(name), entry) for name, entry in images.items()})

    def find(self, reference: str) -> Image | None:
        without_digest = reference.split("@")[0]
        head, _, last = without_digest.rpartition("/")
        repository = f"{head}/{last.split(':')[0]}" if head else last.split(":")[0]
        return self.known.get(without_digest) or self.known.get(repository)

    def refusal(self, reference: str) -> str:
        names = ", ".join(sorted(self.known)) or "none"
        return f'localkube cannot run image "{reference}": it downloads no images, the ones that it runs are: {names}'


def _image(name: str, entry: Any) -> Image:
    if not isinstance(entry, Mapping) or not _is_command(entry.get("command")):
        raise ImageConfigError(f"images.{name}.command: must be a list of words")
    programs = entry.get("programs") or {}
    for program, command in programs.items():
        if not _is_command(command):
            raise ImageConfigError(f"images.{name}.programs.{program}: must be a list of words")
    packages = {package.get("kind"): package for package in entry.get("packages") or []}
    if unknown := packages.keys() - {"postgresql", "pgbouncer"}:
        raise ImageConfigError(f"images.{name}.packages: the kinds are postgresql and pgbouncer, not {unknown}")
    postgresql = packages.get("postgresql", {})
    source = postgresql.get("major_from") or {}
    return Image(
        name=name,
        command=tuple(str(word) for word in entry["command"]),
        programs={str(key): tuple(str(word) for word in argv) for key, argv in programs.items()},
        variables={str(variable): str(value) for variable, value in (entry.get("env") or {}).items()},
        major_variables=tuple(str(variable) for variable in source.get("env") or []),
        default_major=int(source.get("default") or 0),
        lacking_majors=tuple(int(major) for major in postgresql.get("lacks") or []),
        installed={int(major): Path(folder) for major, folder in (postgresql.get("installed") or {}).items()},
        pgbouncer="pgbouncer" in packages,
        services=tuple(str(variable) for variable in entry.get("services") or []),
        hosts=tuple(str(variable) for variable in entry.get("hosts") or []),
        folders={str(variable): str(directory) for variable, directory in (entry.get("folders") or {}).items()},
    )


def _is_command(value: Any) -> bool:
    return isinstance(value, list) and bool(value) and all(isinstance(word, str | int | float) for word in value)
