"""A container's root directory, and its volumes in it.

Nothing is mounted. A container's root is a directory (``PGHERD_POD_ROOT``), and a mount is a symlink to the volume's
directory. A claim's directory outlives the pod; an ephemeral volume has no claim and does not. Files of Secrets and
ConfigMaps are replaced atomically whenever they change. As on Kubernetes, a ``subPath`` mount of them keeps what it had
when the container started. An image volume is the directory ``images/REFERENCE`` of the home.
"""

from __future__ import annotations

import contextlib
import os
import shutil
import stat
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

from localkube import whole_files
from localkube.api import Object, Status
from localkube.node.environment import ConfigError, Sources
from localkube.node.images import Image
from localkube.node.installation import PackageError
from localkube.node.sandbox import Sandbox

SKELETON = (
    "etc",
    "home/postgres",
    "run/postgresql",
    "tmp",
    "usr/bin",
    "usr/lib/postgresql",
    "usr/sbin",
    "var/log",
    "var/lib",
)
TOKEN_DIRECTORY = "var/run/secrets/kubernetes.io/serviceaccount"


class MountError(Exception):
    """A volume is not there (yet); the start is tried again."""


def claim_directory(home: Path, claim: Object) -> Path:
    """Return the folder of a PersistentVolumeClaim. A later claim with the same name gets another one."""
    meta = claim["metadata"]
    return home.joinpath("claims", f"{meta['namespace']}_{meta['name']}_{meta['uid'][:8]}")


@dataclass(frozen=True)
class Volumes:
    """The volumes of one pod. ``directory`` is the pod's own."""

    home: Path
    directory: Path
    sources: Sources
    sandbox: Sandbox
    token: str
    """The service account token; empty if the pod opts out."""

    def prepare(self) -> None:
        """Make or refresh all volumes.

        :raises MountError: a claim is not bound, or an object that a volume needs is missing.
        """
        for volume in self.sources.pod["spec"].get("volumes") or []:
            place = self._place(volume)
            try:
                files = list(self._files(volume, place))
            except ConfigError as error:
                raise MountError(f'MountVolume.SetUp failed for volume "{volume["name"]}" : {error}') from None
            if _is_made_of_objects(volume):
                self._write_tree(place, files)

    def mount(self, container: Object, root: Path) -> None:
        """Link the container's mounts into its root, outer ones first."""
        by_name = {volume["name"]: volume for volume in self.sources.pod["spec"].get("volumes") or []}
        mounts = sorted(container.get("volumeMounts") or [], key=lambda mount: len(mount["mountPath"]))
        for number, mount in enumerate(mounts):
            volume = by_name[mount["name"]]
            target = self._place(volume) / (mount.get("subPath") or "")
            if not target.exists():
                self.make_directory(target)
            if mount.get("subPath") and _is_made_of_objects(volume):
                target = self._frozen(target, self.directory / ".subpaths" / container["name"] / str(number))
            link = root / mount["mountPath"].strip("/")
            self.make_directory(link.parent)
            if link.is_symlink():
                link.unlink()
            elif link.is_dir():
                shutil.rmtree(link)
            link.symlink_to(target)

    def share_with_group(self) -> None:
        """Make all files of the claims writable for the group, as the kubelet does for a new pod with ``fsGroup``."""
        security, done = self.sources.pod["spec"].get("securityContext") or {}, self.directory / ".shared"
        if security.get("fsGroup") is None or done.exists():
            return
        for claim in self.claims():
            if security.get("fsGroupChangePolicy") == "OnRootMismatch" and claim.stat().st_mode & stat.S_ISGID:
                continue
            for path in (claim, *claim.rglob("*")):
                # Another pod may be using the claim.
                with contextlib.suppress(FileNotFoundError):
                    if not path.is_symlink():
                        path.chmod(path.stat().st_mode | (0o2770 if path.is_dir() else 0o660))
        done.touch()

    def claims(self) -> list[Path]:
        """The directories of the pod's claims."""
        volumes = self.sources.pod["spec"].get("volumes") or []
        return [self._place(volume) for volume in volumes if "persistentVolumeClaim" in volume]

    def make_directory(self, path: Path) -> None:
        """Create a directory and its parents, owned by the pods' user."""
        if not path.is_dir():
            self.make_directory(path.parent)
            path.mkdir(exist_ok=True)
            self.sandbox.own(path)

    def _place(self, volume: Object) -> Path:
        place = self.directory / ".volumes" / str(volume["name"])
        if claim := volume.get("persistentVolumeClaim"):
            place = claim_directory(self.home, self._claim(claim["claimName"]))
        elif "image" in volume:
            return self._image(volume["image"]["reference"])
        elif "hostPath" in volume:
            return Path(str(volume["hostPath"]["path"]))
        self.make_directory(place)
        return place

    def _frozen(self, source: Path, place: Path) -> Path:
        """Copy a file or a directory into ``place``, and return the copy."""
        shutil.rmtree(place, ignore_errors=True)
        self.make_directory(place)
        for path in (source, *source.rglob("*")):
            copy = place / path.relative_to(source.parent)
            if path.is_dir():
                self.make_directory(copy)
            else:
                self.write(copy, path.read_bytes(), stat.S_IMODE(path.stat().st_mode))
        return place / source.name

    def _image(self, reference: str) -> Path:
        """Return the directory that stands for an image's files. Raises PackageError if there is none."""
        place = self.home / "images" / reference
        if ".." in place.parts or Path(reference).is_absolute() or not place.is_dir():
            raise PackageError(f'localkube downloads no images: put the files of "{reference}" into {place}')
        return place

    def _claim(self, name: str) -> Object:
        try:
            claim = self.sources.api.get("persistentvolumeclaims", self.sources.pod["metadata"]["namespace"], name)
        except Status:
            raise MountError(f'persistentvolumeclaim "{name}" not found') from None
        if (claim.get("status") or {}).get("phase") != "Bound":
            raise MountError(f'persistentvolumeclaim "{name}" is not bound')
        return claim

    def _files(self, volume: Object, place: Path) -> Iterator[tuple[Path, bytes, int]]:
        """Path, content and mode of each file of a volume that is made of API objects."""
        if secret := volume.get("secret"):
            # A real node gives such files to root and their group to the pod. Here they belong to the pod's only user,
            # and PostgreSQL refuses a key of its own that others may read.
            for path, content, mode in self._keys(
                "secrets", secret | {"name": secret["secretName"]}, place, secret.get("defaultMode")
            ):
                yield path, content, mode & 0o700
        elif config := volume.get("configMap"):
            yield from self._keys("configmaps", config, place, config.get("defaultMode"))
        elif not any(
            kind in volume for kind in ("persistentVolumeClaim", "emptyDir", "ephemeral", "hostPath", "image")
        ):
            kinds = ", ".join(sorted(set(volume) - {"name"}))
            raise ConfigError(f"localkube does not do this kind of volume: {kinds}; a real cluster does")

    def _keys(self, kind: str, reference: Object, place: Path, mode: int | None) -> Iterator[tuple[Path, bytes, int]]:
        data = self.sources.required(kind, reference)
        for item in reference.get("items") or [{"key": key, "path": key} for key in data]:
            if item["key"] in data:
                yield place / item["path"], data[item["key"]], item.get("mode") or mode or 0o644
            elif not reference.get("optional"):
                raise ConfigError(f"references non-existent key: {item['key']}")

    def _write_tree(self, place: Path, files: Sequence[tuple[Path, bytes, int]]) -> None:
        for path, content, mode in files:
            self.write(path, content, mode)
        desired = {path for path, _, _ in files}
        for path in [path for path in place.rglob("*") if path.is_file() and path not in desired]:
            path.unlink()

    def write(self, path: Path, content: bytes, mode: int = 0o644) -> None:
        """Write a file atomically, unless it is already up to date."""
        if path.exists() and path.read_bytes() == content and path.stat().st_mode & 0o7777 == mode:
            return
        self.make_directory(path.parent)
        whole_files.write(path, content, mode, self.sandbox.own)

    def make_root(self, root: Path, image: Image) -> None:
        """The directories that a program of the image expects, and the image's programs."""
        for name in SKELETON:
            self.make_directory(root / name)
        if not (root / "var/run").is_symlink():
            (root / "var/run").symlink_to("../run")
        (root / "tmp").chmod(0o1777)
        for name, argv in {"python3": ("{python}",), **image.programs}.items():
            quoted = " ".join(f"'{word.replace('{python}', self.sandbox.python)}'" for word in argv)
            self.write(root / "usr/bin" / name, f'#!/bin/sh\nexec {quoted} "$@"\n'.encode(), 0o755)
        if self.token:
            self.write(root / TOKEN_DIRECTORY / "token", self.token.encode(), 0o600)
            namespace = self.sources.pod["metadata"]["namespace"]
            self.write(root / TOKEN_DIRECTORY / "namespace", namespace.encode())


def _is_made_of_objects(volume: Object) -> bool:
    return "secret" in volume or "configMap" in volume


def link_postgresql(root: Path, major: int, installed: Path) -> Path:
    """Show a major where Spilo's image has it, ``/usr/lib/postgresql/MAJOR``; returns its ``bin``."""
    link = root / "usr/lib/postgresql" / str(major)
    link_program(link, installed)
    return link / "bin"


def link_program(link: Path, installed: Path) -> None:
    """Make a host path available in a container."""
    if not link.is_symlink() or os.readlink(link) != str(installed):
        link.unlink(missing_ok=True)
        link.symlink_to(installed)
