"""The operating system user of the pod (spec instance 1.1, 1.2, steps 5 and 7).

PostgreSQL refuses root, and initdb refuses a user ID without a name. Kubernetes may choose any ID (OpenShift always
does), and the image is then read-only. So the image has a second passwd file (``libnss-extrausers``) that links into
the runtime directory. An unknown ID is registered there as ``postgres``.

A container that starts as root, as Spilo does, makes ``postgres`` the owner of the volume. It then switches to that
user and drops all capabilities permanently (``setpriv``).
"""

from __future__ import annotations

import os
import pwd
import sys
from collections.abc import Sequence
from pathlib import Path

from pgherd_instance.system.errors import ConfigurationError
from pgherd_instance.system.paths import Paths
from pgherd_instance.system.wal_volume import WalVolume

# ``libnss-extrausers`` reads only this path.
USERS = Path("/var/lib/extrausers/passwd")
NAME = "postgres"
_CAN_DROP = 8
"""Number of CAP_SETPCAP."""


def ensure() -> None:
    """Give the current user a name. Raises ConfigurationError for root, or if the passwd file is not writable."""
    uid, gid = os.geteuid(), os.getegid()
    if uid == 0:
        raise ConfigurationError(
            "the container's user", "is root, which PostgreSQL does not allow", "set runAsUser (spiloRunAsUser)"
        )
    try:
        pwd.getpwuid(uid)
    except KeyError:
        try:
            USERS.write_text(f"{NAME}:x:{uid}:{gid}:PostgreSQL:/home/postgres:/bin/bash\n")
        except OSError as error:
            raise ConfigurationError(
                "the container's user",
                f"{uid} has no name, and {USERS} cannot be written ({error.strerror})",
                "give the pod a writable /run, or run it as a user that the image knows (101)",
            ) from None


def drop_root(paths: Paths, *arguments: str) -> None:
    """As root in a container, hand the writable directories to ``postgres``, and re-execute as it with ``arguments``.

    :raises ConfigurationError: the user does not exist, or root lacks the necessary capabilities.
    """
    if os.geteuid() or paths.root is not None:
        return
    try:
        found = pwd.getpwnam(NAME)
    except KeyError:
        raise ConfigurationError("the container's user", f"is root, and {NAME} is unknown", "use our image") from None
    try:
        for directory in (paths.run_dir, paths.certificates, paths.real(paths.pgroot), paths.log, paths.data):
            directory.mkdir(parents=True, exist_ok=True)
        os.chown(paths.run_dir, found.pw_uid, found.pw_gid)
        for tree in (paths.certificates, paths.real(paths.pgroot), paths.log, paths.data):
            chown_tree(tree, found.pw_uid, found.pw_gid)
        # A pod that reads the archive has a member's variables, but not its volumes.
        if (wal := WalVolume.of_pod()) and wal.root.parent.exists():
            wal.root.mkdir(mode=0o700, exist_ok=True)
            chown_tree(wal.root, found.pw_uid, found.pw_gid)
        command = setpriv_command(found, os.getgroups(), can_drop=_has_capability(_CAN_DROP))
        sys.stderr.flush()
        os.execvp(command[0], [*command, *arguments])
    except OSError as error:
        raise ConfigurationError(
            "the container's user",
            f"is root, and root may not become {NAME} here ({error})",
            f"set runAsUser to {found.pw_uid} (spiloRunAsUser), or do not drop root's capabilities",
        ) from None


def become_owner(file: Path) -> None:
    """As root, continue as the owner of the file, if it exists."""
    if os.geteuid() == 0 and file.exists() and (owner := file.stat()).st_uid != 0:
        os.setgroups(sorted({*os.getgroups()} - {0}))
        os.setgid(owner.st_gid)
        os.setuid(owner.st_uid)
        os.environ["HOME"] = str(file.parent)


def chown_tree(tree: Path, uid: int, gid: int) -> None:
    """Change the owner of a directory tree.

    Symbolic links are never followed, even if a sidecar replaces a directory with one during the walk.
    """
    for _, directories, files, fd in os.fwalk(tree, follow_symlinks=False):
        for name in (".", *directories, *files):
            try:
                owner = os.stat(name, dir_fd=fd, follow_symlinks=False)
                if (owner.st_uid, owner.st_gid) != (uid, gid):
                    os.chown(name, uid, gid, dir_fd=fd, follow_symlinks=False)
            except FileNotFoundError:
                continue


def setpriv_command(found: pwd.struct_passwd, groups: Sequence[int], *, can_drop: bool) -> list[str]:
    """Return the command that runs the main program as ``postgres``.

    It keeps the pod's groups except root's, because certificates are readable through ``fsGroup``.
    """
    kept = sorted({found.pw_gid, *groups} - {0})
    return [
        "setpriv",
        f"--reuid={found.pw_uid}",
        f"--regid={found.pw_gid}",
        f"--groups={','.join(map(str, kept))}",
        "--inh-caps=-all",
        "--ambient-caps=-all",
        *(["--bounding-set=-all"] if can_drop else []),
        "--no-new-privs",
        sys.executable,
        "-m",
        "pgherd_instance",
    ]


def _has_capability(number: int) -> bool:
    lines = dict(line.split(":", 1) for line in Path("/proc/self/status").read_text().splitlines() if ":" in line)
    return bool(int(lines["CapEff"], 16) >> number & 1)
