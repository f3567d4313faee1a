"""Directories, links and scripts of the Spilo contract (spec instance 1.1, 1.2).

In an image, ``/scripts`` and ``/usr/bin`` are written at build time and may be read-only. Below a pod root, they are
written at each start.
"""

from __future__ import annotations

import os
import shlex
import shutil
import stat
import sys
from collections.abc import Mapping, Sequence
from importlib import resources
from pathlib import Path

import yaml

from pgarchive.archiver.wal_directory import MARKS
from pgarchive.copy.state import VARIABLE as COPY_VARIABLE
from pgherd_instance.config import archive_settings, archive_updates, own_archive, wal_environment
from pgherd_instance.config.environment import Environment
from pgherd_instance.config.site import site_variables
from pgherd_instance.config.wal_environment import CLONE, COPY, OWN, STANDBY
from pgherd_instance.jobs import bootstrap
from pgherd_instance.system import cached_configuration, supervision, whole_files
from pgherd_instance.system.errors import ConfigurationError
from pgjobs.member_settings import RETENTION, SECTION

# Name in /scripts → subcommand of this package.
SCRIPTS: Mapping[str, str] = {
    "post_init.sh": "post-init",
    "on_role_change.sh": "on-role-change",
    "basebackup.sh": "basebackup",
    "clone_with_wale.sh": "clone-from-archive",
    "clone_with_walg.sh": "clone-from-archive",
    "clone_with_basebackup.sh": "clone-from-primary",
    "recover.sh": "recover",
    "wale_restore.sh": "from-archive",
    "walg_restore.sh": "from-archive",
    "postgres_backup.sh": "manual-backup",
    "analyze.sh": "analyze",
    "repair_indexes.sh": "mend-indexes",
    "read_diverged.sh": "read-diverged",
    "update_extensions.sh": "update-extensions",
    "job.sh": "job",
}
RESTORE = "restore_command.sh"
FETCH = """has_delay() {{ grep -qs ^recovery_min_apply_delay postgresql.conf; }}
if ! has_delay; then
    {python} -m pgarchive wal-fetch "$@" || exit
    has_delay || exit 0
fi
exec {python} -m pgherd_instance delayed-fetch "$@\""""
"""PostgreSQL runs it in the data directory. A server without a delay does not wait for the import of a driver.

It looks for the delay again after the fetch, which may have found a file that was archived after the delay was set.
"""
ENVDIR = """for file in "$1"/*; do IFS= read -r value < "$file"; export "${file##*/}=$value"; done
shift; exec "$@\""""
"""A minimal ``envdir``: exports the variables in a directory, then runs a command."""
# Can be run directly or with python3, as in Spilo.
UPGRADE = """#!/usr/bin/env python3
import os, sys
os.environ.setdefault("PYTHONPATH", {path!r})
os.execv({python!r}, [{python!r}, "-m", "pgherd_instance", "upgrade", *sys.argv[1:]])
"""


def create_directories(environment: Environment) -> None:
    """Create missing directories. Below a pod root, the socket directory is private, because the machine is shared."""
    paths = environment.paths
    for directory in (paths.log, paths.run_dir, paths.certificates, paths.real(f"{paths.run}/tmp")):
        directory.mkdir(parents=True, exist_ok=True)
    create_socket_directory(environment)
    _create_data_directory(paths.data)
    create_log_files(paths.log, hourly=environment.hourly_logs)


def create_socket_directory(environment: Environment) -> None:
    paths = environment.paths
    sockets, promised = paths.sockets(environment.port), paths.run_dir / "postgresql"
    sockets.mkdir(parents=True, exist_ok=True)
    if sockets != promised:
        for directory in (sockets.parent, sockets):
            owner = directory.lstat()
            if not stat.S_ISDIR(owner.st_mode) or owner.st_uid != os.getuid():
                raise ConfigurationError(str(directory), "belongs to another user", "remove it")
            directory.chmod(0o700)
        _replace_by_link(promised, sockets)
    elif paths.root is not None:
        sockets.chmod(0o700)


def _replace_by_link(promised: Path, sockets: Path) -> None:
    """Replace ``promised`` with a link. The node may have created it, but its path is too long to hold a socket."""
    promised.parent.mkdir(parents=True, exist_ok=True)
    if promised.is_dir() and not promised.is_symlink():
        shutil.rmtree(promised)
    _link(promised, sockets)


def _create_data_directory(data: Path) -> None:
    """Create the data directory. PostgreSQL refuses one that another user owns, so report that here with a fix."""
    data.mkdir(parents=True, exist_ok=True)
    owner, user = data.stat().st_uid, os.getuid()
    if owner != user:
        raise ConfigurationError(
            str(data),
            f"belongs to user {owner}, but the pod runs as user {user}",
            f"set spiloRunAsUser to {owner}, or to 0 once so that root changes the owner to postgres",
        )
    data.chmod(0o700)


def create_log_files(log: Path, *, hourly: bool) -> None:
    """Create all CSV log files, because post-init's foreign tables need each of them."""
    days = range(8)
    names = [f"{day}-{hour:02}" for day in days for hour in range(24)] if hourly else [str(day) for day in days]
    for name in names:
        (log / f"postgresql-{name}.csv").touch()


def write_patroni_yml(environment: Environment, patroni: Mapping[str, object]) -> Path:
    """Write patroni.yml atomically, with mode 0600 because of its passwords. Links let ``patronictl`` find it."""
    file = environment.paths.patroni_yml
    whole_files.write(file, yaml.safe_dump(dict(patroni), sort_keys=False, default_flow_style=False), 0o600)
    home = environment.paths.real(environment.paths.home)
    for link in (home / "postgres.yml", home / ".config" / "patroni" / "patronictl.yaml"):
        _link(link, file)
    return file


def write_archives(environment: Environment, bin_dir: str) -> dict[str, str]:
    """Write each archive's variables to its directory, and the password file for a clone's source.

    Returns variables for the supervisor: the directory of the cluster's own archive and, if that archive is usable, the
    archiver's socket.
    """
    major = Path(bin_dir).parent.name
    copy = wal_environment.directory(environment, COPY) if wal_environment.variables(environment, COPY, major) else None
    for archive in (OWN, COPY, CLONE, STANDBY):
        found = wal_environment.variables(environment, archive, major)
        if found:
            site = site_variables(environment) if archive in (OWN, COPY) else {}
            link = {COPY_VARIABLE: str(copy)} if copy and archive == OWN else {}
            wal_environment.write(wal_environment.directory(environment, archive), {**site, **found, **link})
    own = wal_environment.variables(environment, OWN, major)
    own_archive.prepare(environment, major)
    if environment.clone_method == "CLONE_WITH_BASEBACKUP":
        _write_clone_pgpass(environment)
    if not own:
        return {}
    _write_retention(environment, copy)
    known = {supervision.WAL_ENVIRONMENT: str(wal_environment.directory(environment, OWN))}
    known |= {supervision.COPY_ENVIRONMENT: str(copy)} if copy else {}
    if archive_settings.problem(environment, major):
        # The base backup program reports the problem in the cluster's status.
        return known
    # The volume may be a copy whose WAL went to another archive.
    shutil.rmtree(environment.paths.data / "pg_wal" / MARKS, ignore_errors=True)
    return {**known, supervision.ARCHIVER_SOCKET: str(archive_settings.socket(environment))}


def _write_retention(environment: Environment, copy: Path | None) -> None:
    """The pod's variables may have an earlier retention. The copy's job must not use it until Patroni has started."""
    own = wal_environment.directory(environment, OWN)
    archive_updates.note_own_retention(own, environment.variables)
    postgresql = (cached_configuration.read(environment.paths.data) or {}).get("postgresql") or {}
    if setting := (postgresql.get(SECTION) or {}).get(RETENTION):
        archive_updates.apply_retention(own, copy, setting)


def _write_clone_pgpass(environment: Environment) -> None:
    """Write the password file, escaping colons and backslashes for libpq."""
    names = ("CLONE_HOST", "CLONE_PORT", "CLONE_USER", "CLONE_PASSWORD")
    host, port, user, password = (
        environment.variables.get(name, "").replace("\\", "\\\\").replace(":", "\\:") for name in names
    )
    whole_files.write(
        archive_settings.clone_pgpass(environment), f"{host}:{port or '5432'}:*:{user}:{password}\n", 0o600
    )


def _link(link: Path, target: Path) -> None:
    if link.is_symlink() and link.readlink() == target:
        return
    try:
        link.parent.mkdir(parents=True, exist_ok=True)
        link.unlink(missing_ok=True)
        link.symlink_to(target)
    except OSError:
        # The root file system is read-only. The image already has the links.
        return


def write_scripts(directory: Path) -> None:
    """Write the contract's scripts, and the SQL that ``pgextwlist`` runs after CREATE EXTENSION (spec instance 1.8)."""
    for name, command in SCRIPTS.items():
        _program(directory / name, f'exec {shlex.quote(sys.executable)} -m pgherd_instance {command} "$@"')
    _program(directory / RESTORE, FETCH.format(python=shlex.quote(sys.executable)))
    _write(
        directory / "inplace_upgrade.py", UPGRADE.format(python=sys.executable, path=os.environ.get("PYTHONPATH", ""))
    )
    for script in resources.files(bootstrap).joinpath("after_create").iterdir():
        file = directory / script.name.removesuffix(".sql") / "after-create.sql"
        file.parent.mkdir(exist_ok=True)
        file.write_text(script.read_text())


def main(arguments: Sequence[str]) -> int:
    """Write the contract's scripts to a directory during an image build."""
    write_scripts(Path(arguments[0] if arguments else "/scripts"))
    return 0


def write_user_programs(environment: Environment, bin_dir: str) -> None:
    """Write wrappers so that ``patronictl`` and PostgreSQL's tools need no arguments in the pod."""
    paths = environment.paths
    patronictl = f'exec {shlex.quote(sys.executable)} -m pgherd_instance.patroni.ctl "$@"'
    settings = {
        "PATRONICTL_CONFIG_FILE": str(paths.patroni_yml),
        "KUBECONFIG": environment.variables.get("KUBECONFIG", ""),
    }
    _program(paths.user_programs / "patronictl", patronictl, settings)
    _program(paths.user_programs / "envdir", ENVDIR)
    archive = shlex.join([sys.executable, "-m", "pgarchive"])
    own = shlex.quote(str(wal_environment.directory(environment, OWN)))
    _program(paths.user_programs / "pgarchive", f'exec {archive} --environment {own} "$@"')
    _program(paths.user_programs / "wal-g", f'exec {archive} wal-g "$@"')
    request = shlex.join([sys.executable, "-m", "pgherd_instance", "request-backup"])
    settings = {supervision.PATRONI_YML: str(paths.patroni_yml)}
    _program(paths.user_programs / "request-backup", f'exec {request} "$@"', settings)
    libpq = {
        "PGHOST": str(paths.sockets(environment.port)),
        "PGPORT": str(environment.port),
        "PGUSER": environment.superuser.name,
    }
    for program in sorted(Path(bin_dir).iterdir()):
        _program(paths.user_programs / program.name, f'exec {shlex.quote(str(program))} "$@"', libpq)


def _program(file: Path, command: str, settings: Mapping[str, str] | None = None) -> None:
    """Write a shell wrapper with ``settings`` as defaults. It keeps PYTHONPATH, which may point to a venv."""
    defaults = {**(settings or {}), "PYTHONPATH": os.environ.get("PYTHONPATH", "")}
    lines = [f': "${{{name}:={value}}}"; export {name}' for name, value in defaults.items() if value]
    _write(file, "\n".join(["#!/bin/sh", *lines, command, ""]))


def _write(file: Path, text: str) -> None:
    if file.is_file() and file.read_text() == text:
        return
    file.parent.mkdir(parents=True, exist_ok=True)
    whole_files.write(file, text, 0o755)


def write_pam(environment: Environment) -> None:
    """Write the PAM service that ``/etc/pam.d/postgresql`` links to."""
    # Imported on demand: it loads an HTTP client.
    from pgherd_instance import token_login

    file = environment.paths.run_dir / "pam.d-postgresql"
    whole_files.replace(file, token_login.pam_service(environment.pam_oauth2, environment.variables), 0o644)
