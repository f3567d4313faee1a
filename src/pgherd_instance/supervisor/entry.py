"""The container's main program: reads the environment, writes Patroni's files, and executes the supervisor."""

from __future__ import annotations

import logging
import os
import subprocess
import sys
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from typing import NoReturn

import yaml

from pgherd_instance.config import archive_settings, dcs, encoding, machine, own_archive, wal_environment
from pgherd_instance.config.configuration import Configured, choose_version, configure, membership
from pgherd_instance.config.environment import Environment, parse, with_secret_files
from pgherd_instance.config.machine import Machine
from pgherd_instance.config.patroni_environment import patroni_environment
from pgherd_instance.dcs import reports
from pgherd_instance.generations import fallback, journal
from pgherd_instance.jobs.log_shipping import settings as log_settings
from pgherd_instance.postgres import extended_installation, older_server, postmaster, wal_placement
from pgherd_instance.postgres.data_directory import delete_new_data
from pgherd_instance.postgres.programs import InstanceLayout
from pgherd_instance.supervisor import certificates, contract_files, pause, stored_role
from pgherd_instance.system import imports, no_space, patroni_version, reexec, user, volume_lock
from pgherd_instance.system.paths import Paths
from pgherd_instance.system.volume import VolumeLayout
from pgjobs.sort_order import OLD_LOCALES

logger = logging.getLogger(__name__)


def prepare() -> tuple[Environment, Machine]:
    """Parse the environment and inspect the machine. Writes nothing. Raises ConfigurationError."""
    return inspect(parse(with_secret_files(os.environ)))


def inspect(environment: Environment) -> tuple[Environment, Machine]:
    """Inspect the machine. Raises ConfigurationError if Patroni could not use the environment's DCS."""
    dcs.require_client(membership(environment))
    return environment, machine.observe(environment, encoding.candidates(environment))


def await_admission(environment: Environment) -> None:
    """Wait if this pod was restored from a backup of its namespace. Exits on a stop signal."""
    # Imported on demand: a container that has run Patroni before saves the time.
    with imports.fast():
        from pgherd_instance.supervisor import admission

    admission.await_admission(environment)


def ask_the_cluster(environment: Environment, observed: Machine) -> Machine:
    """Add the cluster's version if the data directory is empty and several versions are installed.

    Exits on a stop signal. Switches to Patroni's environment, which the supervisor would get anyway.
    """
    if observed.data_version or len(observed.installations) < 2:
        return observed
    if aside := fallback.find(VolumeLayout(environment.paths.data)):
        return replace(observed, cluster_version=aside.major)
    os.environ.clear()
    os.environ.update(patroni_environment(environment, bin_dir="/usr/bin"))
    # Imported on demand: it takes half a second.
    with imports.fast():
        from pgherd_instance.supervisor import cluster_version

    archive = wal_environment.variables(environment, wal_environment.OWN, "")
    return replace(observed, cluster_version=cluster_version.data_version(membership(environment), archive))


def ask_the_store(environment: Environment, observed: Machine) -> Machine:
    """Add what the archives say, if this member may have to create the cluster."""
    if observed.data_version or observed.cluster_version:
        return observed
    if archive_settings.lacks_choice(environment):
        with imports.fast():
            from pgherd_instance.supervisor import new_name

        return new_name.check(environment, observed, choose_version(environment, observed)[0])
    if not archive_settings.recovers(environment):
        return observed
    # Imported on demand: it loads the clients of the object stores.
    from pgherd_instance.jobs.copy import recover

    major, _ = choose_version(environment, observed)
    own_archive.prepare(environment, major)
    return recover.ask_the_store(environment, observed, major)


def show(_: Sequence[str]) -> int:
    """Print the configuration without passwords, and change nothing."""
    configured = configure(*prepare())
    rest_api = configured.patroni["restapi"].get("authentication")
    stores = [store for name in ("etcd", "etcd3") if "password" in (store := configured.patroni.get(name, {}))]
    for role in filter(None, [*configured.patroni["postgresql"]["authentication"].values(), rest_api, *stores]):
        role["password"] = "<redacted>"
    yaml.safe_dump(configured.patroni, sys.stdout, sort_keys=False)
    return 0


def main(_: Sequence[str]) -> NoReturn:
    """Prepare the pod and execute the supervisor. Exits the process on a stop signal.

    In a container, root first switches to the user ``postgres``.
    """
    patroni_version.require()
    paths = parse(os.environ).paths
    with no_space.named(VolumeLayout(paths.data)):
        _start(paths)


def _start(paths: Paths) -> NoReturn:
    user.drop_root(paths)
    # PostgreSQL's tools need a user name, including those that resume an upgrade.
    user.ensure()
    volume_lock.hold(paths.data)
    VolumeLayout(paths.data).make_private()
    extended_installation.provide(os.environ, paths)
    environment, observed = prepare()
    if paths.root is not None:
        # As in an image, they answer requests while this member waits for its data.
        contract_files.write_scripts(paths.scripts)
    if not paths.patroni_yml.exists():
        await_admission(environment)
    postmaster.remove_stale_locks(environment.paths.data, environment.paths.sockets(environment.port))
    wal_placement.repair(VolumeLayout(paths.data))
    if settle(environment):
        observed = machine.observe(environment, encoding.candidates(environment))
    wal_placement.place_all(VolumeLayout(paths.data))
    observed = ask_the_cluster(environment, observed)
    observed = ask_the_store(environment, observed)
    configured = configure(environment, observed)
    is_standby = bool(archive_settings.standby_cluster(environment, ""))
    if is_standby:
        stored_role.check_standby_start(environment)
    older_server.check_start(Path(configured.bin_dir), VolumeLayout(paths.data), in_standby_cluster=is_standby)
    if is_standby or environment.variables.get(OLD_LOCALES) == "true":
        VolumeLayout(paths.data).doubt_indexes()  # another image has written them
    become_supervisor(environment, configured)


def settle(environment: Environment) -> bool:
    """Resume an interrupted switch, or follow the leader's. Return True if there was anything to do.

    Exits the process on a stop signal.
    """
    layout = InstanceLayout.of(environment)
    interrupted = journal.unfinished(layout) is not None
    if not (interrupted or layout.has_unfinished_restore()):
        delete_new_data(layout)
    moved = os.environ.pop(reexec.MOVED, "")
    if not (interrupted or moved or layout.all_previous() or layout.standby.exists() or layout.fallback_note.exists()):
        return False
    os.environ.clear()
    os.environ.update(patroni_environment(environment, bin_dir="/usr/bin"))
    with imports.fast():
        from pgherd_instance.generations.switch import settle_data
        from pgherd_instance.jobs.switch_kinds import KINDS

    archive = wal_environment.variables(environment, wal_environment.OWN, "")
    settle_data(layout, membership(environment), KINDS, environment.replication, archive)
    return True


def become_supervisor(environment: Environment, configured: Configured) -> NoReturn:
    """Write Patroni's files and replace this process with the supervisor."""
    for note in configured.notes:
        logger.warning("%s", note)
    os.umask(0o022)
    contract_files.create_directories(environment)
    paths = environment.paths
    if environment.pam_oauth2 and paths.root is None:
        contract_files.write_pam(environment)
    if paths.root is not None:
        contract_files.write_user_programs(environment, configured.bin_dir)
    certificates.provide(environment)
    if pause.remove_from_cache(paths.data):
        logger.warning("removed pause from Patroni's cached configuration; the setting in the DCS applies")
    archive = contract_files.write_archives(environment, configured.bin_dir)
    is_new_pod = not paths.patroni_yml.exists()
    file = contract_files.write_patroni_yml(environment, configured.patroni)
    logger.info("starting Patroni for member %s of cluster %s", environment.name, environment.scope)
    supervisor = [sys.executable, "-m", "pgherd_instance.supervise", str(paths.data), str(file)]
    watched = map(str, certificates.files(environment))
    sys.stderr.flush()
    variables = {
        **patroni_environment(environment, configured.bin_dir),
        **reexec.keep(environment.variables),
        **archive,
        **log_settings.prepare(environment),
    }
    if is_new_pod and reports.kinds(VolumeLayout(paths.data)):
        # In the background, because PostgreSQL must not wait for the API server.
        subprocess.Popen([sys.executable, "-m", "pgherd_instance", "publish-reports"], env=variables)
    os.execve(sys.executable, [*supervisor, *watched], variables)
