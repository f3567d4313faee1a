"""Reads the catalogs when they may differ from the desired state.

A login in every pass would dominate a resync, so the operator remembers when everything matched. It reads again when
the desired state or the leader changes, when the server restarts, and when the leader reports another digest of its
catalogs (:mod:`pgjobs.inspection`). Other images report none, so it also reads after :data:`CACHE_TTL` seconds if the
server has written WAL since. With ``spec.grants`` the interval is :data:`LISTED`. This cache only saves work; a new
operator process reads all clusters.

Only a writable server is read. During a promotion the catalogs are unknown, and nothing counts as done.

Each database needs its own login, so only those with managed contents are read: a pooler's lookup function,
publications or prepared schemas. One that refuses the login is Unknown and does not affect the others.
"""

from __future__ import annotations

import asyncio
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, replace

from pgherd.api.manifest.databases import Removal
from pgherd.desired.context import Context
from pgherd.desired.databases.contents import DesiredContents, desired_contents
from pgherd.desired.databases.databases import DesiredDatabases, desired_databases
from pgherd.desired.databases.removal import left
from pgherd.desired.databases.roles import DesiredRoles, desired_roles
from pgherd.desired.per_context import per_context
from pgherd.desired.replicas import replica_count
from pgherd.errors import DatabaseError, Unreachable
from pgherd.facts.databases.catalogs import Catalogs, Creation
from pgherd.facts.databases.contents import Contents
from pgherd.facts.databases.declared import Declared
from pgherd.facts.instances import Instance
from pgherd.facts.key import Key
from pgherd.facts.members import MemberRole
from pgherd.facts.objects.logins import login_role
from pgherd.facts.observed import NOT_ASKED, Observed
from pgherd.facts.reports.inspection import inspection
from pgherd.facts.unknown import LoginRefused, Unknown
from pgherd.lanes import computed
from pgherd.observe.passwords import PasswordChecks
from pgherd.postgres.catalogs import read_catalogs, read_installable
from pgherd.postgres.connection import INVALID_PASSWORD, Address, connect
from pgherd.postgres.contents import read_contents

CACHE_TTL = 1800.0
LISTED = 50.0
"""Seconds. Slightly less than the interval between passes (:mod:`pgherd.controllers.schedule`)."""


@dataclass(frozen=True)
class _Expected:
    """The state that the catalogs were compared with."""

    roles: DesiredRoles
    databases: DesiredDatabases
    contents: DesiredContents
    removal: Removal | None
    declared: Declared
    logins: frozenset[str]
    leader: str
    timeline: int | Unknown | None
    started: str
    """The server's start time. A restore in place, an upgrade or a rollback replaces the data under the same leader,
    and the other data may have the same timeline number."""
    import_steps: int
    """Detects the progress of an import, which creates databases."""
    digest: str


@dataclass(frozen=True)
class _Settled:
    """A reading that needed no change: what it was compared with, when, and the leader's position in WAL before it."""

    expected: _Expected
    since: float
    position: int | None


@dataclass(frozen=True)
class _Census:
    """The databases at the last reading that a digest alone did not cause.

    A later one that the manifest does not name is left alone ``until`` the next such reading. A dump may be loading
    into it, and would fail on the schema of the lookup function.
    """

    expected: _Expected
    until: float
    databases: frozenset[str]


class Databases:
    """``access`` is the option ``enable_database_access``."""

    def __init__(self, *, access: bool = True) -> None:
        self.access = access
        self._settled: dict[Key, _Settled] = {}
        self._creations: dict[Key, Mapping[str, Creation]] = {}
        self._last: dict[Key, Catalogs] = {}
        self._censuses: dict[Key, _Census] = {}
        self._passwords = PasswordChecks()

    async def observe(self, observed: Observed, context: Context, addresses: Sequence[Address]) -> Catalogs | Unknown:
        """Read the catalogs. Returns ``NOT_ASKED`` if they are known to match or must not be read.

        The superuser's ``addresses`` are tried in order until a login is accepted.
        """
        leader = observed.leader
        if not self.access or not replica_count(context) or context.is_standby or _follows(leader):
            self._last.pop(observed.key, None)
            self.read_again(observed.key)
            return NOT_ASKED
        if leader is None or not leader.is_healthy:
            return Unknown("the cluster has no leader" if leader is None else f"the leader {leader.name} is not up")
        if not addresses:
            return Unknown("the password of the superuser is not known")
        question = await computed(self._question, observed, context, asyncio.get_running_loop().time())
        if question is None:
            return NOT_ASKED
        expected, names, leaving = question
        for address in addresses:
            catalogs = await _read(address, names, leaving, expected.contents)
            if not isinstance(catalogs, LoginRefused):
                break
        if isinstance(catalogs, Unknown):
            return catalogs
        optioned = context.postgresql.spec.database_options or ()
        self._creations[observed.key] = {name: one for name, one in catalogs.creations.items() if name in optioned}
        catalogs = await self._passwords.checked(observed.key, catalogs, expected.roles)
        managed = self._managed(observed.key, context, expected, catalogs)
        entered = [
            database.name
            for database in catalogs.databases.values()
            if database.is_entered and database.name in managed and expected.contents.asks_for(database.name)
        ]
        contents = {name: await _inside(address, name, expected.contents) for name in entered}
        kept = {name: one for name, one in contents.items() if name in optioned}
        self._last[observed.key] = replace(catalogs, unread_roles=frozenset(), installable=None, contents=kept)
        return replace(catalogs, contents=contents)

    def creations(self, key: Key) -> Mapping[str, Creation]:
        """Return :attr:`Observed.creations`. They outlast a reading, so that warnings about them do too."""
        return self._creations.get(key, {})

    def last_catalogs(self, key: Key) -> Catalogs | None:
        """Return :attr:`Observed.last_catalogs`."""
        return self._last.get(key)

    def settle(self, observed: Observed, context: Context) -> None:
        """The last reading needed no change."""
        now = asyncio.get_running_loop().time()
        self._settled[observed.key] = _Settled(_expected(observed, context), now, _position(observed.leader))

    def read_again(self, key: Key) -> None:
        """Force a read in the next pass."""
        self._settled.pop(key, None)

    def evict(self, key: Key) -> None:
        """The cluster is gone."""
        self.read_again(key)
        self._creations.pop(key, None)
        self._last.pop(key, None)
        self._censuses.pop(key, None)
        self._passwords.evict(key)

    def _managed(self, key: Key, context: Context, expected: _Expected, catalogs: Catalogs) -> frozenset[str]:
        """Return the databases whose contents may be changed now. A tenant could block the visit of its own."""
        census, now = self._censuses.get(key), asyncio.get_running_loop().time()
        asked = replace(expected, digest="")
        if census is None or not expected.digest or census.expected != asked or now >= census.until:
            census = self._censuses[key] = _Census(asked, now + _believed(context), frozenset(catalogs.databases))
        declared = (database.name for database in expected.databases.databases)
        own = census.databases.union(declared).difference(catalogs.tenant_databases)
        return own.union(expected.contents.grants, expected.contents.publications or ())

    def _question(
        self, observed: Observed, context: Context, now: float
    ) -> tuple[_Expected, frozenset[str], frozenset[str]] | None:
        """Return the expected state, the roles to read and those that leave. None if the catalogs match."""
        expected = _expected(observed, context)
        if self._is_settled(observed, context, expected, now):
            return None
        recorded = {option.role for option in context.declared.options}
        names = expected.roles.names | expected.contents.grantees | expected.logins | recorded
        return expected, names, left(context).roles

    def _is_settled(self, observed: Observed, context: Context, expected: _Expected, now: float) -> bool:
        settled = self._settled.get(observed.key)
        if settled is None or settled.expected != expected:
            return False
        census, last = self._censuses.get(observed.key), self._last.get(observed.key)
        if census and last and now >= census.until and not census.databases.issuperset(last.databases):
            return False
        if settled.position is not None and settled.position == _position(observed.leader):
            return True
        return now < settled.since + _believed(context)


def _believed(context: Context) -> float:
    return LISTED if context.postgresql.spec.grants else CACHE_TTL


def _position(leader: Instance | None) -> int | None:
    return leader.status.position if leader is not None and leader.status is not None else None


def _follows(leader: Instance | None) -> bool:
    """True for a standby leader, whose roles and databases come from its source."""
    return leader is not None and leader.member is not None and leader.member.role is MemberRole.STANDBY_LEADER


async def _read(
    address: Address, roles: Collection[str], leaving: Collection[str], contents: DesiredContents
) -> Catalogs | Unknown:
    try:
        async with connect(address, writable=True) as connection:
            catalogs = await read_catalogs(connection, roles, leaving)
            if any(one.extension_names for one in contents.schemas.values()):
                return replace(catalogs, installable=await read_installable(connection))
            return catalogs
    except (DatabaseError, Unreachable) as error:
        refused = isinstance(error, DatabaseError) and error.sqlstate == INVALID_PASSWORD
        return LoginRefused(str(error)) if refused else Unknown(str(error))


async def _inside(address: Address, database: str, contents: DesiredContents) -> Contents | Unknown:
    try:
        async with connect(replace(address, database=database)) as connection:
            return await read_contents(connection, contents, database)
    except (DatabaseError, Unreachable) as error:
        return Unknown(str(error))


@per_context
def _desired(context: Context) -> tuple[DesiredRoles, DesiredDatabases, DesiredContents]:
    """Computed for the reading, so that settling it costs nothing."""
    roles = desired_roles(context)
    return roles, desired_databases(context, roles), desired_contents(context)


def _expected(observed: Observed, context: Context) -> _Expected:
    roles, databases, contents = _desired(context)
    leader = observed.leader
    report = inspection(leader.member) if leader else None
    return _Expected(
        roles=roles,
        databases=databases,
        contents=contents,
        removal=context.postgresql.spec.removal,
        declared=context.declared,
        logins=frozenset(login_role(asked.user) for asked in observed.logins),
        leader=leader.uid if leader else "",
        timeline=leader.member.timeline if leader is not None and leader.member is not None else None,
        started=leader.started_at if leader else "",
        import_steps=sum(len(one.status.steps) for one in observed.operations or () if one.spec.action == "Import"),
        digest=report.catalogs if report else "",
    )
