"""Builds Patroni's configuration from the environment and the machine (spec instance 1.5).

All functions are pure. The values are Spilo's, except where those would stop a cluster or silently lose something:

* ``initdb`` options are merged by name (``merge``), and a missing default locale has a fallback (``encoding``).
* ``unix_socket_directories`` is explicit, because Patroni's libpq may have a different compiled-in default.
* Libraries and the ``pam`` method are omitted if this PostgreSQL lacks them (``defaults``).
* A user's ``pg_hba`` gets the lines that the cluster itself needs (``access_rules``).
* The ``kubernetes`` section contains only documented keys (``dcs``).
* The watchdog's safety margin is 3 seconds instead of 5, which gives a slow Patroni more time.
* If cloning fails, the bootstrap fails instead of creating an empty cluster.
* From 17.11 and 18.5 on, a server that archives also summarizes its WAL (``archive_settings``).
"""

from __future__ import annotations

import hashlib
import hmac
import shlex
from collections.abc import Iterator, Mapping
from dataclasses import asdict, dataclass
from typing import Any

from pgherd_instance.config import access_rules, archive_settings, dcs, defaults, encoding
from pgherd_instance.config.access_rules import RuleSources
from pgherd_instance.config.environment import Environment, host_port, is_on
from pgherd_instance.config.extension_images import declared
from pgherd_instance.config.machine import Installation, Machine
from pgherd_instance.config.merge import merged
from pgherd_instance.system.errors import ConfigurationError
from pgjobs.image_defaults import IMAGE_PARAMETERS, IMAGE_SETTINGS

# Seconds between the watchdog stopping a primary and the earliest promotion of another member. PostgreSQL must exit
# within this time (``postmaster.IMMEDIATE_SHUTDOWN``).
SAFETY_MARGIN = 3


@dataclass(frozen=True)
class Configured:
    """The content of patroni.yml, warnings for the log, and PostgreSQL's ``bin`` directory."""

    patroni: dict[str, Any]
    notes: list[str]
    bin_dir: str


def configure(environment: Environment, machine: Machine) -> Configured:
    """Build the configuration. Raises ConfigurationError if no usable PostgreSQL is installed."""
    major, installation = choose_version(environment, machine)
    notes = unsupported_features(environment.variables)
    if problem := archive_settings.problem(environment, major):
        notes.append(f"nothing is archived or backed up: {problem}")
    options, locale_notes = encoding.initdb(environment, machine, int(major))
    libraries, missing = defaults.libraries(installation.libraries, pg_mon=environment.pg_mon)
    user_postgresql = environment.user.get("postgresql") or {}
    user_parameters = user_postgresql.get("parameters") or {}
    if missing and "shared_preload_libraries" not in user_parameters:
        notes.append(f"PostgreSQL {major} lacks {', '.join(missing)}; not preloaded")
    if environment.pam_oauth2 and not installation.pam:
        notes.append(
            f"PAM_OAUTH2: PostgreSQL {major} of this image has no PAM, so tokens are not accepted; "
            "users log in with passwords, or with `pgherd login`"
        )

    generated = {
        **_membership(environment),
        "bootstrap": _bootstrap(environment, machine, major),
        "log": {"deduplicate_heartbeat_logs": True},
        "watchdog": {"safety_margin": SAFETY_MARGIN},
        "postgresql": _postgresql(environment, machine, major, libraries),
    }
    if generated["postgresql"]["parameters"].get("summarize_wal") == "off":
        version = f"{major}.{installation.minor}"
        notes.append(f"incremental backups are disabled: those of PostgreSQL {version} can lack changes")
    patroni = merged(generated, environment.user)
    notes += _preload_extensions(patroni["postgresql"]["parameters"], environment, installation)
    patroni["bootstrap"]["initdb"] = options
    notes += locale_notes if not machine.data_version else []
    notes += _add_access_rules(patroni["postgresql"], RuleSources.of(environment, pam=installation.pam))
    _complete_bootstrap_hba(patroni["bootstrap"], environment)
    asked = user_postgresql.get("bin_dir")
    free = not (machine.data_version or machine.cluster_version)
    bin_dir = str(environment.paths.programs(asked)) if asked and free else installation.bin_dir
    patroni["postgresql"]["bin_dir"] = bin_dir
    return Configured(patroni, notes, bin_dir)


def _add_access_rules(postgresql: dict[str, Any], sources: RuleSources) -> Iterator[str]:
    """Set ``pg_hba``, and yield a note on each difference from the user's lines."""
    written, lines = sources.written({}), sources.lines({})
    postgresql |= {"pg_hba": lines, access_rules.KEY: asdict(sources)}
    if written != sources.own:
        yield "postgresql.pg_hba: this server has no PAM, so the lines with that method reject their logins"
    if written and (added := lines[len(written) :]):
        yield f"postgresql.pg_hba lacks lines that the cluster needs; appended: {'; '.join(added)}"


def _preload_extensions(parameters: dict[str, Any], environment: Environment, installation: Installation) -> list[str]:
    """Append the libraries of ``spec.extensions``, and return a note on each one that is missing."""
    desired = [name for one in declared(environment.variables, environment.paths) for name in one.preload]
    if present := [name for name in desired if name in installation.libraries]:
        listed = defaults.library_names(parameters.get("shared_preload_libraries"))
        parameters["shared_preload_libraries"] = ",".join(dict.fromkeys((*listed, *present)))
    return [
        f"spec.extensions: {name} is missing for this version; not preloaded" for name in desired if name not in present
    ]


def membership(environment: Environment) -> dict[str, Any]:
    """Return the part that is independent of PostgreSQL: member name, DCS and REST API."""
    return merged(_membership(environment), environment.user)


def _membership(environment: Environment) -> dict[str, Any]:
    return {
        "scope": environment.scope,
        "name": environment.name,
        **dcs.section(environment),
        "restapi": _restapi(environment),
    }


def choose_version(environment: Environment, machine: Machine) -> tuple[str, Installation]:
    """Choose the major version.

    In order of precedence: the data directory, the cluster's data, the user's ``bin_dir``, ``PGVERSION``, the newest.
    """
    installed = machine.installations
    if not installed:
        raise ConfigurationError(
            str(environment.paths.real("/usr/lib/postgresql")), "no PostgreSQL is installed", "install a major version"
        )
    known = ", ".join(sorted(installed, key=int))
    user_bin = (environment.user.get("postgresql") or {}).get("bin_dir", "")
    sources = {
        environment.paths.pgdata: machine.data_version,
        "the cluster that this member joins": machine.cluster_version,
        "bin_dir": user_bin.removesuffix("/bin").rpartition("/")[2],
        "PGVERSION": environment.version,
    }
    subject, desired = next(((source, version) for source, version in sources.items() if version), ("", ""))
    if not desired:
        newest = max(installed, key=int)
        return newest, installed[newest]
    if desired not in installed:
        raise ConfigurationError(
            subject, f"needs PostgreSQL {desired}, which is not installed", f"use an installed version: {known}"
        )
    return desired, installed[desired]


def _bootstrap(environment: Environment, machine: Machine, major: str) -> dict[str, Any]:
    script = environment.paths.real("/scripts")
    section: dict[str, Any] = {
        "post_init": f'{shlex.quote(f"{script}/post_init.sh")} "{environment.human_role}" --bootstrap',
        "dcs": {
            **archive_settings.standby_cluster(environment, major),
            **IMAGE_SETTINGS,
            "postgresql": {
                "use_pg_rewind": True,
                "use_slots": True,
                # For pgherd_instance.patroni.features.scheduled_jobs.
                **({"cloned": True} if environment.clone_method else {}),
                "parameters": {**IMAGE_PARAMETERS, "max_connections": defaults.max_connections(machine.memory_mb)},
            },
        },
    }
    if machine.awaits_choice or (archive_settings.recovers(environment) and not machine.has_no_predecessor):
        return {**section, **archive_settings.recovery(environment, machine.selection)}
    return {**section, **archive_settings.clone(environment)}


def _restapi(environment: Environment) -> dict[str, Any]:
    tls, real = environment.tls, environment.paths.real
    closed = is_on(environment.variables.get("PGHERD_PATRONI_LOGIN", "true"))
    files = {"cafile": tls.rest_ca, "certfile": tls.rest_certificate, "keyfile": tls.rest_key}
    return {
        "listen": host_port(environment.listen, environment.api_port),
        "connect_address": environment.rest_address,
        **({"authentication": rest_api_login(environment.superuser.password)} if closed else {}),
        **{key: str(real(path)) for key, path in files.items() if path},
    }


def _postgresql(environment: Environment, machine: Machine, major: str, libraries: list[str]) -> dict[str, Any]:
    paths, minor = environment.paths, machine.installations[major].minor
    scripts, jobs = paths.real("/scripts"), environment.variables.get("PGHERD_SCHEDULED_JOBS")
    # CALLBACK_SCRIPT may contain arguments, so it is not quoted.
    ours = shlex.join([f"{scripts}/on_role_change.sh", environment.human_role])
    callback = {"on_start": environment.callback, "on_stop": environment.callback} if environment.callback else {}
    command = f"{ours} {environment.callback or 'true'}"
    if environment.clone_method or archive_settings.recovers(environment):
        # No promotion follows a bootstrap, whose data may still need statistics or the repair of indexes.
        callback["on_start"] = command
    return {
        "use_unix_socket": True,
        "use_unix_socket_repl": True,
        "listen": host_port(environment.listen or "*", environment.port),
        "connect_address": environment.pg_address,
        "data_dir": str(paths.data),
        "pgpass": str(paths.pgpass),
        "parameters": _local_parameters(environment, machine, libraries)
        | archive_settings.parameters(environment, major, minor),
        "authentication": {
            "superuser": {"username": environment.superuser.name, "password": environment.superuser.password},
            "replication": {"username": environment.replication.name, "password": environment.replication.password},
        },
        "callbacks": {"on_role_change": command, **callback},
        **({"scheduled_jobs": is_on(jobs)} if jobs else {}),
        **archive_settings.postgresql(environment, major),
    }


def _local_parameters(environment: Environment, machine: Machine, libraries: list[str]) -> dict[str, Any]:
    """Return the parameters that apply at each start and override the DCS."""
    tls, paths = environment.tls, environment.paths
    hourly = environment.hourly_logs
    trust = {"ssl_ca_file": tls.ca, "ssl_crl_file": tls.crl}
    on_kubernetes = environment.kubernetes is not None or bool(environment.variables.get("KUBERNETES_SERVICE_HOST"))
    return {
        "shared_buffers": defaults.shared_buffers(machine.memory_mb, kubernetes=on_kubernetes),
        "unix_socket_directories": str(paths.sockets(environment.port)),
        "logging_collector": "on",
        "log_destination": "csvlog",
        "log_directory": "../pg_log",
        "log_filename": "postgresql-%u-%H.log" if hourly else "postgresql-%u.log",
        "log_file_mode": "0644",
        "log_rotation_age": "1h" if hourly else "1d",
        "log_truncate_on_rotation": "on",
        "ssl": "on",
        **{key: str(paths.real(path)) for key, path in trust.items() if path},
        "ssl_cert_file": str(paths.real(tls.certificate)),
        "ssl_key_file": str(paths.real(tls.key)),
        "shared_preload_libraries": ",".join(libraries),
        "bg_mon.listen_address": environment.listen or ("::" if machine.ipv6 else "0.0.0.0"),
        "bg_mon.history_buckets": 120,
        "pg_stat_statements.track_utility": "off",
        "extwlist.extensions": ",".join(defaults.EXTENSIONS),
        "extwlist.custom_path": str(paths.real("/scripts")),
    }


def _complete_bootstrap_hba(bootstrap: dict[str, Any], environment: Environment) -> None:
    lines = bootstrap.get("pg_hba")
    if lines and not any("replication" in line for line in lines):
        bootstrap["pg_hba"] = [f"hostssl replication {environment.replication.name} all md5", *lines]


# Spilo feature → (variable that requests it, what happens instead).
UNSUPPORTED: Mapping[str, tuple[str, str]] = {
    "pausing a clone at its recovery target": ("USE_PAUSE_AT_RECOVERY_TARGET", "the clone takes writes at once"),
    "running extra cron jobs": ("CRONTAB", "none of them runs"),
    "the pooler inside the pod": ("PGBOUNCER_CONFIGURATION", "it is not started"),
    "the AWS elastic address": ("EIP_ALLOCATION", "no address is attached"),
    "creating bootstrap users": ("PGPASSWORD_ADMIN", "Patroni 4 removed this feature"),
}
# Values that the operator or users commonly set, and that have no effect in Spilo either.
WITHOUT_EFFECT = frozenset({"[]"})


def unsupported_features(variables: Mapping[str, str]) -> list[str]:
    return [
        f"{name}: {feature} is not supported by this version; {instead}"
        for feature, (name, instead) in UNSUPPORTED.items()
        if variables.get(name) and variables[name] not in WITHOUT_EFFECT
    ]


def rest_api_login(superuser_password: str) -> dict[str, str]:
    """Return the section ``restapi.authentication``. The operator derives the same password."""
    digest = hmac.new(superuser_password.encode(), b"Patroni's REST API", hashlib.sha256).hexdigest()
    return {"username": "pgherd", "password": digest}
