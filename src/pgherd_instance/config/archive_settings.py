"""Archive settings of Patroni and PostgreSQL (spec instance 1.11, 1.15 to 1.17).

All functions are pure. The settings contain only commands that point to the directories with the archives' variables
(``wal_environment``). ``jobs.copy.from_archive`` decides later if a replica is restored or copied from the leader.
"""

from __future__ import annotations

import logging
import shlex
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from pgarchive.archiver.settings import archive_command, restore_command
from pgarchive.errors import ConfigurationError
from pgarchive.location import locate
from pgarchive.system.numbers import NUMBERS, number
from pgherd_instance.config import wal_environment
from pgherd_instance.config.environment import Environment, is_on
from pgherd_instance.config.wal_environment import CLONE, OWN, STANDBY
from pgjobs.server_versions import SOUND_INCREMENTS, ServerVersion

logger = logging.getLogger(__name__)

FROM_ARCHIVE = "wal_g"
STANDBY_FROM_ARCHIVE = "bootstrap_standby_with_wale"
"""Fixed by the Spilo contract: the operator writes this name into Patroni's configuration."""
RECOVER = "PGHERD_RECOVER"
"""Variable with the value of ``spec.backup.recover``."""
FROM_LEADER = "basebackup_fast_xlog"
# All members share this command, but under localkube each has its own root. In a container the variable is empty.
STANDBY_RESTORE = (
    'envdir "$PGHERD_POD_ROOT/run/etc/wal-e.d/env-standby" "$PGHERD_POD_ROOT/scripts/restore_command.sh" "%f" "%p"'
)


def socket(environment: Environment) -> Path:
    """Return the socket of this pod's archiver."""
    return environment.paths.sockets(environment.port) / ".s.archiver"


def problem(environment: Environment, major: str) -> str:
    """Return the reason why the configured archive is unusable, or '' if it is usable or absent."""
    found = wal_environment.variables(environment, OWN, major)
    try:
        if found:
            locate(found)
    except ConfigurationError as error:
        return str(error)
    return ""


def postgresql(environment: Environment, major: str) -> dict[str, Any]:
    """Return the keys for Patroni's section ``postgresql``, except ``parameters``."""
    section: dict[str, Any] = {
        "create_replica_method": [FROM_LEADER],
        FROM_LEADER: {"command": shlex.quote(f"{environment.paths.scripts}/basebackup.sh"), "retries": 2},
    }
    if wal_environment.variables(environment, STANDBY, major) and not environment.clone_method:
        section[STANDBY_FROM_ARCHIVE] = _restore(environment, STANDBY)
    if wal_environment.variables(environment, OWN, major) and not problem(environment, major):
        section["create_replica_method"] = [FROM_ARCHIVE, FROM_LEADER]
        section[FROM_ARCHIVE] = _restore(environment, OWN)
        directory = wal_environment.directory(environment, OWN)
        section["recovery_conf"] = {"restore_command": restore_command(socket(environment), directory)}
    return section


def parameters(environment: Environment, major: str, minor: int) -> dict[str, str]:
    """Return the PostgreSQL settings. Without an archive, ``archive_command`` is ``/bin/true``, as in Spilo."""
    found = wal_environment.variables(environment, OWN, major)
    if not found or problem(environment, major):
        return {"archive_command": "/bin/true"}
    directory = wal_environment.directory(environment, OWN)
    command = {"archive_command": archive_command(str(locate(found)), socket(environment), directory)}
    # Incremental backups need summaries. Unsafe versions get an explicit "off", because a manifest may enable them.
    # Before 17.11 and 18.5, a promotion can even wait forever for them (PostgreSQL commit 499d9eabb5698ff6).
    if int(major) >= min(SOUND_INCREMENTS):
        command["summarize_wal"] = "on" if ServerVersion(int(major), minor).has(SOUND_INCREMENTS) else "off"
    return command


def _restore(environment: Environment, archive: str) -> Mapping[str, Any]:
    variables = environment.variables
    return {
        "command": shlex.quote(f"{environment.paths.scripts}/walg_restore.sh"),
        "environment": str(wal_environment.directory(environment, archive)),
        "threshold_megabytes": _number(variables, "WALE_BACKUP_THRESHOLD_MEGABYTES"),
        "threshold_backup_size_percentage": _number(variables, "WALE_BACKUP_THRESHOLD_PERCENTAGE"),
        "retries": 2,
        "no_leader": 1,
    }


def _number(variables: Mapping[str, str], name: str) -> int:
    """Return the variable's value. Use the default if it is invalid: a pod that cannot start would be worse."""
    try:
        return number(variables, name)
    except ConfigurationError as error:
        logger.error("%s. %d is used", error, NUMBERS[name].default)
        return NUMBERS[name].default


def clone(environment: Environment) -> dict[str, Any]:
    """Return a clone's keys for Patroni's section ``bootstrap``; empty for other clusters."""
    if not environment.clone_method:
        return {}
    method, variables = environment.clone_method.lower(), environment.variables
    section: dict[str, Any] = {"command": shlex.quote(f"{environment.paths.scripts}/{method}.sh")}
    if method == "clone_with_basebackup":
        host, port = variables.get("CLONE_HOST", ""), variables.get("CLONE_PORT") or "5432"
        section["connstring"] = f"host={host} port={port} user={variables.get('CLONE_USER', '')} dbname=postgres"
        section["pgpass"] = str(clone_pgpass(environment))
    else:
        section["environment"] = str(wal_environment.directory(environment, CLONE))
        section["recovery-target-time"] = variables.get("CLONE_TARGET_TIME", "")
        section["recovery-target-timeline"] = variables.get("CLONE_TARGET_TIMELINE") or "latest"
        section["recovery-target-inclusive"] = str(is_on(variables.get("CLONE_TARGET_INCLUSIVE", "true"))).lower()
        section |= {"backup": variables["CLONE_BACKUP"]} if variables.get("CLONE_BACKUP") else {}
    return {"method": method, method: section}


def recovers(environment: Environment) -> bool:
    """True if a new cluster continues its predecessor's archive. A standby cluster has its source's data."""
    return environment.variables.get(RECOVER) == "true" and _may_recover(environment)


def lacks_choice(environment: Environment) -> bool:
    """True if the manifest does not say what becomes of a predecessor's archive."""
    return not environment.variables.get(RECOVER) and _may_recover(environment) and not problem(environment, "")


def _may_recover(environment: Environment) -> bool:
    return bool(wal_environment.variables(environment, OWN, "")) and not standby_cluster(environment, "")


def recovery(environment: Environment, selection: str) -> dict[str, Any]:
    """Return the keys for Patroni's section ``bootstrap`` that continue the predecessor's archive, or ask first."""
    section = {
        "command": shlex.quote(f"{environment.paths.scripts}/recover.sh"),
        "environment": str(wal_environment.directory(environment, OWN)),
        "selection": selection,
        **({} if recovers(environment) else {"ask": "true"}),
    }
    return {"method": "recover", "recover": section}


def clone_pgpass(environment: Environment) -> Path:
    """Return the password file for the source of a clone."""
    given = environment.variables.get("CLONE_PGPASS")
    return environment.paths.real(given) if given else environment.paths.run_dir / "pgpass-clone"


def standby_cluster(environment: Environment, major: str) -> dict[str, Any]:
    """Return ``standby_cluster`` for Patroni's dynamic configuration; empty unless the cluster is a standby."""
    archive, get = bool(wal_environment.variables(environment, STANDBY, major)), environment.variables.get
    if environment.clone_method or not (archive or get("STANDBY_HOST")):
        return {}
    section: dict[str, Any] = {"create_replica_methods": [*([STANDBY_FROM_ARCHIVE] if archive else []), FROM_LEADER]}
    if archive:
        section["restore_command"] = STANDBY_RESTORE
    if get("STANDBY_HOST"):
        given = {key: get(f"STANDBY_{key.upper()}") for key in ("host", "port", "primary_slot_name")}
        section |= {key: value for key, value in given.items() if value}
    return {"standby_cluster": section}
