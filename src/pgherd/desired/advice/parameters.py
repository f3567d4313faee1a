"""Warnings about PostgreSQL's parameters and Patroni's settings: ignored, corrected and dangerous values.

Patroni reports what it ignores or corrects only in its log.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from pgherd.api.manifest.server import Patroni
from pgherd.desired.advice.field_warning import FieldWarning
from pgherd.desired.context import Context
from pgherd.desired.patroni.dynamic_configuration import QUORUM, QUORUM_SINCE
from pgherd.desired.patroni.server_parameters import amount, parameter_fault
from pgherd.desired.patroni.unusable_parameters import LEAST_CONNECTIONS, costly_logins
from pgherd.desired.patroni.unusable_rules import lockouts, malformed
from pgherd.errors import Fault
from pgherd.facts.members import patroni_major
from pgherd.facts.trials import ObstacleKind
from pgherd.facts.verdicts import FieldVerdict, Outcome, Scope
from pgherd.fields.paths import shown
from pgjobs.image_defaults import IMAGE_SETTINGS

OFF, ON = frozenset({"off", "false", "no", "0"}), frozenset({"on", "true", "yes", "1"})
DAMAGE = "can damage all data when the node loses its power"
HIDES = "makes PostgreSQL continue on damaged data, which can lose more data"
WRAPAROUND = "lets tables grow and transaction IDs run out, after which no client can write"
DANGEROUS: Mapping[str, tuple[frozenset[str], str]] = {
    "archive_mode": (OFF, "switches the archive off: no backup can be restored"),
    "autovacuum": (OFF, WRAPAROUND),
    "data_sync_retry": (ON, "can lose data after a failed write to the volume"),
    "default_transaction_isolation": (
        frozenset({"serializable"}),
        "makes replicas refuse each query of a session that keeps this default, and breaks Patroni in other images",
    ),
    "fsync": (OFF, DAMAGE),
    "full_page_writes": (OFF, DAMAGE),
    "ignore_checksum_failure": (ON, HIDES),
    "ignore_invalid_pages": (ON, HIDES),
    "synchronous_commit": (
        OFF | {"local"},
        "lets a crash or a failover lose committed transactions",
    ),
    "track_counts": (OFF, f"keeps autovacuum from working, which {WRAPAROUND}"),
    "zero_damaged_pages": (ON, "deletes the rows of damaged pages"),
}
"""Name → values, and what they do."""
ARCHIVING = ("archive_command", "archive_library")
SET_BY_PATRONI = frozenset({"cluster_name", "hot_standby", "listen_addresses", "port"})
LEAST: Mapping[str, tuple[str, str]] = {
    "max_connections": (str(LEAST_CONNECTIONS), "100"),
    "max_locks_per_transaction": ("32", "64"),
    "max_replication_slots": ("4", "10"),
    "max_wal_senders": ("3", "10"),
    "max_worker_processes": ("2", "8"),
    "wal_keep_segments": ("1", "8"),
    "wal_keep_size": ("16MB", "128MB"),
}
"""Name → the smallest value that Patroni accepts, and what it takes instead of a smaller one."""
FAILSAFE_SINCE = 3
LEAST_TTL, LEAST_LOOP_WAIT, LEAST_RETRY_TIMEOUT = 20, 1, 3
SHORT_TTL = 10
"""Least ``ttl`` of pgherd's image (:mod:`pgherd_instance.patroni.features.short_lock`)."""


def parameters(ctx: Context) -> Iterator[FieldWarning]:
    for name, value in (ctx.postgresql.spec.postgresql.parameters or {}).items():
        path = f"spec.postgresql.parameters.{name}"
        if fault := parameter_fault(path, name, value) or _replaced(path, name.lower(), value):
            yield FieldWarning("ParameterIgnored", fault)
        elif problem := _danger(name.lower(), value.strip().lower()):
            yield FieldWarning("ParameterDangerous", Fault(path, problem, "remove it", shown(value)))
        elif ctx.statefulset_exists and (fault := costly_logins(name, value)):
            yield FieldWarning("ParameterDangerous", fault)
    yield from dict.fromkeys(filter(None, map(_warning_of, ctx.verdicts)))


def access_rules(ctx: Context) -> Iterator[FieldWarning]:
    faults = dict(malformed(ctx.access_rules)) or lockouts(ctx, ctx.access_rules, {})
    yield from (FieldWarning("AccessRule", fault) for fault in faults.values())


def is_controlled_by_patroni(name: str) -> bool:
    """True if Patroni applies its own rules to the value, and not PostgreSQL's range."""
    return name.lower() in (*SET_BY_PATRONI, *LEAST)


def _replaced(path: str, name: str, value: str) -> Fault | None:
    """Report a parameter that Patroni sets itself or replaces with its default."""
    if name in SET_BY_PATRONI:
        return Fault(path, "has no effect: Patroni sets it", "remove it", shown(value))
    if name == "wal_level" and value.strip().lower() not in ("hot_standby", "replica", "logical"):
        return Fault(path, "is replaced by replica: Patroni needs it", "write replica or logical", shown(value))
    least, default = LEAST.get(name, ("", ""))
    number = amount(name, value) if least else None
    if number is not None and number < (amount(name, least) or 0):
        return Fault(path, f"is replaced by {default}: Patroni accepts no less than {least}", "", shown(value))
    return None


def _danger(name: str, value: str) -> str:
    if name in ARCHIVING and value:
        return "replaces pgherd's own archiving: pgherd restores only what its own command has archived"
    if name == "synchronous_standby_names" and value:
        return "stops all commits while no such standby is connected; spec.patroni.synchronous_mode manages it safely"
    if name == "output_plugin_libraries" and "pgoutput" not in value:
        return "lacks pgoutput: subscribers, exports and logical upgrades fail"
    values, problem = DANGEROUS.get(name, (frozenset[str](), ""))
    return problem if value in values else ""


def patroni(ctx: Context) -> Iterator[FieldWarning]:
    section = ctx.postgresql.spec.patroni
    if section is None:
        return
    yield from _timing(section)
    major, has = patroni_major(ctx.patroni_version), f"the image has Patroni {ctx.patroni_version}"
    if section.synchronous_mode == QUORUM and 0 < major < QUORUM_SINCE:
        problem = f"needs Patroni {QUORUM_SINCE}, and {has}: the cluster uses synchronous_mode: true"
        yield FieldWarning(
            "SynchronousMode", Fault("spec.patroni.synchronous_mode", problem, "write true", shown(QUORUM))
        )
    if section.failsafe_mode and 0 < major < FAILSAFE_SINCE:
        problem = f"has no effect: it needs Patroni {FAILSAFE_SINCE}, and {has}"
        yield FieldWarning("PatroniSetting", Fault("spec.patroni.failsafe_mode", problem, "use a newer image"))


def _timing(section: Patroni) -> Iterator[FieldWarning]:
    """Patroni shortens its pauses until ``loop_wait + 2 * retry_timeout`` is at most ``ttl``."""
    written = {key: getattr(section, key) for key in ("ttl", "loop_wait", "retry_timeout")}
    least = {"ttl": LEAST_TTL, "loop_wait": LEAST_LOOP_WAIT, "retry_timeout": LEAST_RETRY_TIMEOUT}
    values: dict[str, int] = {key: value or IMAGE_SETTINGS[key] for key, value in written.items()}
    if values["ttl"] < LEAST_TTL:
        ttl = max(values["ttl"], SHORT_TTL)
        retry_timeout = max(LEAST_RETRY_TIMEOUT, min(values["retry_timeout"], (ttl - 4) // 2))
        problem = (
            f"is short: pgherd's image uses ttl {ttl}, loop_wait {LEAST_LOOP_WAIT} and retry_timeout {retry_timeout}, "
            f"and other images raise it to {LEAST_TTL}"
        )
        yield FieldWarning("PatroniSetting", Fault("spec.patroni.ttl", problem, "", str(values["ttl"])))
        return
    for key, value in values.items():
        if value < least[key]:
            problem = f"is raised to {least[key]}, the minimum that Patroni accepts"
            yield FieldWarning("PatroniSetting", Fault(f"spec.patroni.{key}", problem, "", str(value)))
            values[key] = least[key]
    ttl, loop_wait, retry_timeout = values.values()
    if loop_wait + 2 * retry_timeout <= ttl:
        return
    changed = f"loop_wait {ttl - 2 * retry_timeout}"
    if LEAST_LOOP_WAIT + 2 * retry_timeout > ttl:
        changed = f"loop_wait {LEAST_LOOP_WAIT} and retry_timeout {(ttl - LEAST_LOOP_WAIT) // 2}"
    key = next(key for key, value in written.items() if value)
    problem = f"is less than loop_wait + 2 * retry_timeout, so Patroni uses {changed}"
    if key != "ttl":
        problem = f"does not fit: loop_wait + 2 * retry_timeout exceeds the ttl of {ttl}, so Patroni uses {changed}"
    fix = f"write ttl: {loop_wait + 2 * retry_timeout}, or smaller values for the other two"
    yield FieldWarning("PatroniSetting", Fault(f"spec.patroni.{key}", problem, fix, str(written[key])))


def _warning_of(verdict: FieldVerdict) -> FieldWarning | None:
    """Return the warning, or None if the plan reports the verdict, or if it needs no report."""
    fault, obstacle = verdict.fault, verdict.obstacle
    match verdict.scope, verdict.outcome:
        case Scope.SETTING, Outcome.REFUSED:
            return FieldWarning("ParameterHeldBack" if verdict.delays_rollout else "ParameterIgnored", fault)
        case Scope.SETTING, Outcome.PASSED:
            return FieldWarning("ParameterAdjusted", fault)
        case _, Outcome.UNTRIED if obstacle is not None and obstacle.kind is not ObstacleKind.NOT_ASKED:
            return FieldWarning("CheckIncomplete", Fault(fault.path, f"could not be tried: {fault.problem}"))
    return None
