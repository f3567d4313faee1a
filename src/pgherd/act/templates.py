"""Executes the steps of templates and spares.

Invariants: a role with its record comes before its database, so the planner finds whatever a step leaves behind. Only
the job's login and superusers can enter a template. Its password exists only in the job's request.
"""

from __future__ import annotations

import secrets
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import partial

import msgspec
from psycopg import errors, sql

from pgherd.act.sql import run_sql_step
from pgherd.act.tenants import drop_with_role
from pgherd.act.waiting import becomes_true
from pgherd.desired.tenants.offer import Offer
from pgherd.errors import DatabaseError, JobError, KubernetesError, UnknownJob, Unreachable
from pgherd.facts.databases.branches import SPARE_PREFIX, TEMPLATE_PREFIX, SpareRecord, TemplateRecord
from pgherd.facts.databases.catalogs import SEARCH_PATH, DatabaseLocale, path_text
from pgherd.facts.key import Key
from pgherd.facts.reports.jobs import job_report
from pgherd.kube import jobs
from pgherd.kube.caches import Caches
from pgherd.kube.client import Kube
from pgherd.kube.resources import PODS
from pgherd.plan.databases.sql_steps import AlterRole
from pgherd.plan.tenants.steps import AbandonRefresh, BeginRefresh, FinishRefresh, PrepareSpare
from pgherd.plan.tenants.templates import NO_ROOM
from pgherd.postgres import statements
from pgherd.postgres.connection import Address, Connection, connect, execute_together, fetch, lift_time_limits
from pgherd.postgres.passwords import draw_password
from pgjobs import HEARTBEAT, REFRESH
from pgjobs.dumps.extensions import HARMLESS
from pgjobs.masking.protocol import Extension, Masking, Receiver, Refresh, Survey, cancellation

_END_WORK = """
SELECT pg_terminate_backend(pid, 10000) FROM pg_stat_activity
 WHERE pid <> pg_backend_pid() AND (datname = %s OR application_name = %s) AND usename = session_user
"""
_INSTALLABLE = """
SELECT name, trusted FROM pg_available_extensions JOIN pg_available_extension_versions USING (name)
 WHERE version = default_version
"""


@dataclass(frozen=True)
class Sender:
    """The source's primary, and the rules that it gets."""

    pod: Key
    masking: Masking


@dataclass(frozen=True)
class TemplateActor:
    """Acts on the receiver's primary at ``address``. All methods raise PgherdError."""

    kube: Kube
    caches: Caches
    offer: Offer
    address: Address

    async def begin(self, step: BeginRefresh, sender: Sender) -> bool:
        """Return True once the job runs, and False if the source runs another one."""
        name, pod, password = _new_name(TEMPLATE_PREFIX), PODS.at(*sender.pod), draw_password()
        try:
            survey = msgspec.convert(await jobs.submit(self.kube, pod, sender.masking.as_query(), reads=True), Survey)
        except UnknownJob:
            source = step.record.source.cluster
            raise JobError(
                f"the image of cluster {source} cannot mask rows. To fix: give it pgherd's present image"
            ) from None
        async with connect(self.address, writable=True) as conn:
            is_trusted = await self._offered(conn, survey, step.room)
            await _create_role(conn, name, ("LOGIN", "BYPASSRLS"), replace(step.record, search_path=survey.search_path))
        try:
            async with connect(self.address, writable=True) as conn:
                await _create_privately(conn, name, survey)
                method = self.offer.password_method
                await run_sql_step(conn, AlterRole(reason=step.describe(), role=name, password=password, method=method))
            async with connect(replace(self.address, database=name), writable=True) as conn:
                for extension in (one for one in survey.extensions if one.name in is_trusted):
                    await _create_extension(conn, extension, name, is_trusted=is_trusted[extension.name])
            job = Refresh(masking=sender.masking, receiver=self._receiver(name, password.reveal())).as_job(name)
            has_begun = bool(await jobs.submit(self.kube, pod, job))
        except (JobError, KubernetesError, DatabaseError):
            await self.drop(name)
            raise
        if has_begun:
            await becomes_true(HEARTBEAT + 5, partial(self._has_report, sender.pod, name))
        else:
            await self.drop(name)
        return has_begun

    async def finish(self, step: FinishRefresh) -> None:
        """The role gives up the database, because ``REASSIGN OWNED`` in a copy would also move that."""
        name = sql.Identifier(step.name)
        async with connect(self.address, writable=True) as conn:
            ((size,),) = await fetch(conn, "SELECT pg_database_size(%s::name)", step.name)
            changes = [
                sql.SQL("ALTER ROLE {} NOLOGIN NOBYPASSRLS PASSWORD NULL").format(name),
                sql.SQL("ALTER DATABASE {} OWNER TO CURRENT_USER").format(name),
                sql.SQL("ALTER DATABASE {} ALLOW_CONNECTIONS false").format(name),
                _comment(step.name, replace(step.record, size=size)),
            ]
            await execute_together(conn, changes)
            await fetch(conn, _END_WORK, step.name, step.name)

    async def abandon(self, step: AbandonRefresh) -> None:
        """A job that misses the request fails with its connection."""
        for pod in self.caches.children(PODS, step.record.source.cluster):
            report = job_report(pod.metadata.annotations, REFRESH, step.name)
            if report is not None and not report.phase.is_final:
                with suppress(JobError, KubernetesError, Unreachable):
                    await jobs.submit(self.kube, PODS.at(*pod.key), cancellation(step.name), timeout=10)
        await self.drop(step.name)

    async def prepare(self, step: PrepareSpare) -> None:
        """Has no time limit, because it grows with the data. Cancel it if the primary changes."""
        name, spare = _new_name(SPARE_PREFIX), SpareRecord(template=step.record.template, copy_of=step.name)
        copy, template = sql.Identifier(name), sql.Identifier(step.name)
        address = replace(self.address, application=name)  # so that the next operator can end the copy
        async with connect(address, writable=True) as conn:
            await _create_role(conn, name, ("NOLOGIN",), spare)
            await lift_time_limits(conn)
            if step.is_thin:
                await conn.execute("SET file_copy_method = clone")
            create = sql.SQL("CREATE DATABASE {0} OWNER {0} TEMPLATE {1} STRATEGY FILE_COPY CONNECTION LIMIT 0")
            await conn.execute(create.format(copy, template))
            async with connect(replace(address, database=name), writable=True) as inside:
                await inside.execute(statements.reassign_owned(step.name, name))
            changes = [
                sql.SQL("ALTER DATABASE {} ALLOW_CONNECTIONS false CONNECTION LIMIT -1").format(copy),
                _comment(name, replace(spare, is_ready=True)),
            ]
            if step.record.search_path:
                changes.append(statements.set_role_setting(name, SEARCH_PATH, path_text(step.record.search_path)))
            await execute_together(conn, changes)

    async def drop(self, name: str) -> None:
        """A branch can take a spare at any time. The role and the database then have its name, and stay."""
        async with connect(self.address, writable=True) as conn:
            await fetch(conn, _END_WORK, name, name)
            with suppress(errors.UndefinedObject):
                await drop_with_role(conn, name, name)

    async def _offered(self, conn: Connection, survey: Survey, room: int) -> dict[str, bool]:
        """Return the extensions that may be created, and whether each is trusted. Raises JobError for obstacles."""
        allowed = HARMLESS.union(self.offer.consent.extensions or ())
        offered = {name: trusted for name, trusted in await fetch(conn, _INSTALLABLE) if name in allowed}
        obstacles = list(survey.obstacles_for(conn.info.server_version // 10000, allowed))
        if lacking := sorted(allowed.difference(offered) & {one.name for one in survey.extensions if one.is_needed}):
            obstacles.append(f"the receiver's image lacks {', '.join(lacking)}. To fix: add that with spec.extensions")
        if survey.size > room:
            obstacles.append(f"a refresh {NO_ROOM}")
        if obstacles:
            raise JobError("; ".join(obstacles))
        return offered

    def _receiver(self, name: str, password: str) -> Receiver:
        address, identity = self.address, self.address.identity
        login = Receiver(host=address.host, port=address.port, database=name, user=name, password=password)
        return (
            msgspec.structs.replace(login, authorities=identity.authorities, name=identity.name) if identity else login
        )

    async def _has_report(self, pod: Key, job: str) -> bool:
        """Until the cache has the first report, the planner would take the job for lost."""
        cached = self.caches.get(PODS, *pod)
        return cached is None or job_report(cached.metadata.annotations, REFRESH, job) is not None


def _new_name(prefix: str) -> str:
    return prefix + secrets.token_hex(6)


def _comment(role: str, record: TemplateRecord | SpareRecord) -> sql.Composed:
    return sql.SQL("COMMENT ON ROLE {} IS {}").format(sql.Identifier(role), record.comment)


async def _create_role(
    conn: Connection, name: str, flags: tuple[str, ...], record: TemplateRecord | SpareRecord
) -> None:
    await execute_together(conn, [statements.create_role(name, flags, None), _comment(name, record)])


async def _create_privately(conn: Connection, name: str, survey: Survey) -> None:
    its, database = survey.locale, sql.Identifier(name)
    locale = DatabaseLocale(its.encoding, its.lc_collate, its.lc_ctype, its.icu_locale, its.builtin_locale)
    await conn.execute(statements.create_draft_database(name, locale, conn.info.server_version // 10000, tenant=name))
    revoke = sql.SQL("REVOKE ALL ON DATABASE {} FROM PUBLIC").format(database)
    await execute_together(conn, [revoke, sql.SQL("ALTER DATABASE {} ALLOW_CONNECTIONS true").format(database)])


async def _create_extension(conn: Connection, extension: Extension, owner: str, *, is_trusted: bool) -> None:
    """The owner creates a trusted extension itself, so that a branch's migrations can update and drop it."""
    name, schema, role = map(sql.Identifier, (extension.name, extension.schema, owner))
    async with conn.transaction():
        if not await fetch(conn, "SELECT FROM pg_namespace WHERE nspname = %s", extension.schema):
            await conn.execute(sql.SQL("CREATE SCHEMA {} AUTHORIZATION {}").format(schema, role))
        if is_trusted:
            await conn.execute(sql.SQL("SET LOCAL ROLE {}").format(role))
        await conn.execute(sql.SQL("CREATE EXTENSION IF NOT EXISTS {} SCHEMA {}").format(name, schema))
