"""Warns about what the check of a pod template did not try, and about what the running images lack."""

from __future__ import annotations

from collections.abc import Iterator

import msgspec

from pgherd.api.manifest.postgresql import Postgresql
from pgherd.desired.advice.field_warning import FieldWarning
from pgherd.desired.context import Context
from pgherd.desired.databases.client_certificates import certificate_roles
from pgherd.desired.poolers.settings import pooler_section
from pgherd.errors import Fault
from pgherd.facts import verdicts
from pgherd.facts.minor_versions import data_writer, older_members
from pgherd.facts.observed import Observed
from pgherd.facts.records.template_check import REQUIRE, SKIP, Outcome
from pgherd.facts.reports.member_settings import knows_settings, lacks_pam
from pgherd.plan.explain.upkeep import upkeep_warnings
from pgjobs.access_rules import FIELD, without_pam
from pgjobs.keys import CHECK_OVERRIDE, MISSING_FILES
from pgjobs.older_servers import first_with_column_versions

FILES_MISSING = "FilesMissing"
LACKING = "the image lacks files that the data needs"


def image_warnings(observed: Observed, ctx: Context) -> Iterator[FieldWarning]:
    check = ctx.template_check
    for fault in ctx.verdicts.faults(verdicts.Scope.TEMPLATE, verdicts.Outcome.UNTRIED):
        yield FieldWarning("CheckIncomplete", fault)
    if check.outcome is Outcome.ASLEEP:
        problem = "is checked and applied once the cluster runs again"
        fix = f"to start with it at once, set the annotation {CHECK_OVERRIDE}={SKIP}-{check.record.digest}"
        yield FieldWarning("CheckPostponed", Fault(" and ".join(check.changes), problem, fix))
    value = ctx.annotations.get(CHECK_OVERRIDE, SKIP)
    if value not in (SKIP, REQUIRE) and not value.startswith(f"{SKIP}-"):
        fault = Fault(f"metadata.annotations[{CHECK_OVERRIDE}]", "is ignored", f"use {SKIP} or {REQUIRE}", value)
        yield FieldWarning("UnknownAnnotationValue", fault)
    if missing := _missing_files(observed):
        fix = "use an image that has them, or add them with spec.extensions"
        yield FieldWarning(FILES_MISSING, Fault(LACKING, missing, fix))
    yield from _older_leader(observed)
    yield from upkeep_warnings(observed)


def _older_leader(observed: Observed) -> Iterator[FieldWarning]:
    """Warn after an override or a failover during an update, and if the source of a standby was updated first."""
    leader = observed.leader
    if leader is not None and (server := older_members(observed).get(leader.name)):
        problem = (
            f"runs PostgreSQL {server} on data that {data_writer(observed)} has written; "
            "newer servers cannot read the composite values that it stores as a primary"
        )
        needed = first_with_column_versions(server.major)
        fix = f'use an image with PostgreSQL {needed} or later, then see "Repair rows" in the manual\'s "Minor updates"'
        yield FieldWarning("OlderServer", Fault(f"the leader {leader.name}", problem, fix))


def ignored_settings(observed: Observed, ctx: Context) -> Iterator[FieldWarning]:
    """Warn about fields that the image of a running member or pooler does not know."""
    spec = ctx.postgresql.spec
    written = observed.manifest.spec if isinstance(observed.manifest, Postgresql) else spec
    members = [one.name for one in observed.instances if one.is_healthy and not knows_settings(one)]
    is_synchronous = spec.patroni is not None and spec.patroni.synchronous_mode
    for path, is_set, lacking in (
        ("spec.clientCertificates", certificate_roles(ctx), "still admit these roles with a password"),
        ("spec.backup.recover", spec.backup and spec.backup.recover, "would start empty after a disaster"),
        ("spec.spreadMembers", spec.spread_members and is_synchronous, "choose synchronous standbys in any zone"),
        (
            "spec.synchronousTimeoutSeconds",
            written.synchronous_timeout_seconds and is_synchronous,
            "wait for a silent replica until wal_sender_timeout",
        ),
    ):
        if is_set and members:
            problem = f"is not known to the image of {', '.join(members)}, which {lacking}"
            yield FieldWarning("NotInImage", Fault(path, problem, "use pgherd's current image"))
    yield from _rules_without_pam(observed, ctx)
    image = pooler_section(ctx).docker_image or ctx.config.connection_pooler.connection_pooler_image
    is_running = any(pooler.ready and not pooler.rolling for pooler in observed.poolers)
    section = pooler_section(ctx)
    for name, value in (("parameters", section.parameters), ("startupOptions", section.startup_options)):
        if value and is_running and not observed.gates:
            problem = f"has no effect, because {image} does not answer as pgherd's pooler image does"
            yield FieldWarning(
                "NotInImage", Fault(f"spec.connectionPooler.{name}", problem, "use pgherd's pooler image")
            )


def _rules_without_pam(observed: Observed, ctx: Context) -> Iterator[FieldWarning]:
    for position, line in enumerate(ctx.access_rules if any(map(lacks_pam, observed.instances)) else ()):
        if without_pam(line) != line:
            problem = "rejects its logins, because this build of PostgreSQL has no PAM"
            yield FieldWarning(
                "NotInImage", Fault(f"{FIELD}[{position}]", problem, "remove it, or use an image with PAM")
            )


def _missing_files(observed: Observed) -> str:
    """Return what the primary found when it was promoted or had restored its data."""
    text = observed.leader.annotations.get(MISSING_FILES) if observed.leader is not None else None
    try:
        missing = msgspec.json.decode(text or "{}", type=dict[str, list[str]])
    except msgspec.MsgspecError:
        return ""
    return "; ".join(f"database {database} needs {', '.join(files)}" for database, files in missing.items())
