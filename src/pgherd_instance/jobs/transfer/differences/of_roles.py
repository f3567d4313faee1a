"""Reports how the roles still differ after they were copied. :mod:`verdicts` has the rule for acceptance.

What the user or the operator has set up at the target is a note, unless it lets a role log in.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass
from functools import cached_property

from psycopg import sql
from psycopg.conninfo import conninfo_to_dict

from pgherd_instance.jobs.transfer.differences import verdicts
from pgherd_instance.jobs.transfer.differences.verdicts import NamedVerdict, Verdict
from pgherd_instance.jobs.transfer.properties import logins, roles
from pgherd_instance.jobs.transfer.properties.ledger import Outcome
from pgherd_instance.jobs.transfer.servers import tables
from pgherd_instance.jobs.transfer.servers.sides import Database
from pgherd_instance.replication.properties import Key, Kind
from pgjobs.differences import Difference
from pgjobs.transfer import TransferRequest

OWNERS = """
SELECT pg_get_userbyid(owner)::text, bool_or(is_table), bool_or(is_secured), bool_or(is_forced) FROM (
  SELECT tableoid, oid, relnamespace, relowner, true, relrowsecurity, relforcerowsecurity FROM pg_class
  WHERE relkind IN ('r', 'p', 'v', 'm', 'f', 'S')
  UNION ALL SELECT tableoid, oid, pronamespace, proowner, false, false, false FROM pg_proc
) o (catalog, oid, schema, owner, is_table, is_secured, is_forced) JOIN pg_namespace n ON n.oid = schema
WHERE o.oid >= 16384 AND nspname !~ %s
  AND (catalog, o.oid) NOT IN (SELECT classid, objid FROM pg_depend WHERE deptype = 'e') GROUP BY 1
"""
SYSTEM = Verdict(
    "runs the source server", "Its copy cannot log in, has no rights, and exists so that grants can name it"
)
KEPT = Verdict(
    "exists at the target, and keeps its password there",
    "Its clients need that password",
    "give them the target's password, or change it at the target",
)
NO_PASSWORD = Verdict(
    "has no password at the target, because the source hides it or has none",
    "Its clients cannot log in with a password",
    "set one at the target, or pass the application's Secret with --app-secret",
)
WITHOUT = {
    "SUPERUSER": "It has only the rights of an owner and those that it was granted",
    "REPLICATION": "Its replication and backup clients cannot connect",
    "LOGIN": "Its clients need another role",
    "BYPASSRLS": "Row security hides rows from it",
    "CREATEDB": "It cannot create databases",
    "CREATEROLE": "It cannot create roles",
}


def describe(key: Key) -> str:
    """Name a property. Its value may be secret."""
    match key.kind:
        case Kind.ATTRIBUTE:
            return key.name
        case Kind.MEMBERSHIP:
            return f"the membership in {key.name}"
        case Kind.REVOCATION:
            return f"the revocation of {key.name} from PUBLIC"
        case _:
            return f"the {key.kind} {key.name}".strip()


def of_property(key: Key, outcome: Outcome, meaningful: Collection[str], *, matters: bool = True) -> Verdict:
    """Judge a property that differs. ``meaningful`` are the settings that change the meaning of queries."""
    old = outcome.source.get(key)
    new = outcome.target.get(key)
    it = describe(key)
    if old is None:
        return Verdict(f"has {it} only at the target", "It was set up there, and stays")
    what = f"has {it} only at the source" if new is None else f"{it} differs at the target"
    if key.kind is Kind.MEMBERSHIP:
        consequence = f"It lacks rights of {key.name}"
        is_felt = bool(set(old.split()) - {"ADMIN", *(new or "").split()})
        consequence = consequence if is_felt else "Its options for granting or using that role differ"
    elif key.kind is Kind.SETTING:
        is_felt = key.name in meaningful or key.name == "role" or "." in key.name
        consequence = "Queries can give other results" if is_felt else "Its sessions get the target's value"
    elif key.kind in (Kind.COMMENT, Kind.ATTRIBUTE):
        consequence = "The target's value applies"
        is_felt = False
    else:
        consequence = "Statements or rules that depend on it do not work as before"
        is_felt = True
    reason = f". The target refuses it: {outcome.refusals[key]}" if key in outcome.refusals else ""
    fix = "set it at the target as a superuser, or remove it at the source"
    return Verdict(what, consequence + reason, fix, is_felt and matters)


@dataclass(frozen=True)
class Roles:
    """The copied roles. ``user`` is that of the URL, and ``logins`` are those of the applications' Secrets."""

    outcome: Outcome
    system: Collection[str]
    user: str
    logins: Collection[str]

    @classmethod
    def of(cls, request: TransferRequest, source: Database, outcome: Outcome, databases: Sequence[str]) -> Roles:
        system = roles.of_system(source, outcome.source, request)
        user = str(conninfo_to_dict(request.url)["user"])
        return cls(outcome, system, user, {login.user for login in logins.of(request, databases)})

    @cached_property
    def superusers(self) -> set[str]:
        return roles.having(self.outcome.source, "SUPERUSER")

    @cached_property
    def administrators(self) -> set[str]:
        """The roles whose privileges no application depends on, or that need none at the target."""
        return {*self.system, *roles.having(self.outcome.target, "SUPERUSER"), *self.superusers} - {*self.logins}

    @cached_property
    def _at_target(self) -> tuple[set[str], set[str]]:
        return roles.names(self.outcome.target), roles.having(self.outcome.target, "SUPERUSER")

    def differences(self, meaningful: Collection[str]) -> list[Difference]:
        source = self.outcome.source
        target = self.outcome.target
        old = roles.names(source) | {""}
        new = self._at_target[0] | {""}
        judged: list[NamedVerdict] = [(f"role {role}", verdicts.ADDED) for role in new - old]
        for role in old - new:
            reason = f"The target refuses it: {self.outcome.refusals.get(Key(Kind.ROLE, role), 'unknown reason')}"
            fix = "create it at the target as a superuser, or rename it at the source"
            judged.append((f"role {role}", Verdict(verdicts.MISSING.what, reason, fix, role not in self.system)))
        both = old & new
        for key in source.keys() | target.keys():
            is_moved = not key.role and key.kind is Kind.SETTING and key.name in meaningful  # to the database
            if (
                key.role in both
                and key.kind is not Kind.PASSWORD
                and source.get(key) != target.get(key)
                and not is_moved
            ):
                judged.append((f"role {key.role or 'ALL'}", self._of_key(key, meaningful)))
        for role in roles.having(source, "LOGIN") & roles.having(target, "LOGIN"):
            judged += [(f"role {role}", verdict) for verdict in self._of_password(role)]
        return verdicts.grouped("", sorted(set(judged)))

    def lost_powers(self) -> Iterator[NamedVerdict]:
        """Yield the part of :meth:`differences` that does not depend on the target."""
        for key in self.outcome.source.keys() - self.outcome.target.keys():
            if key.name in roles.POWERS and key.role not in self.system:
                yield f"role {key.role}", self._of_key(key, ())

    def _of_key(self, key: Key, meaningful: Collection[str]) -> Verdict:
        is_lost = key not in self.outcome.target
        is_ours = Key(Kind.ROLE, key.role) in self.outcome.changed
        if key.role in self.system and is_ours:
            return SYSTEM
        if key.role in self._at_target[1]:
            return Verdict("is a superuser of the target", "It keeps its attributes, memberships and settings there")
        if key.kind is Kind.ATTRIBUTE and is_lost and key.name in WITHOUT:
            alter = f"ALTER ROLE {sql.Identifier(key.role).as_string()} {key.name}"
            fix = f"if it needs that, run as a superuser at the target: {alter}"
            return Verdict(f"has {key.name} only at the source", WITHOUT[key.name], fix)
        if key == Key(Kind.ATTRIBUTE, key.role, "LOGIN"):
            fix = "run ALTER ROLE … NOLOGIN at the target"
            matters = key.role != self.user and key.role not in self.system
            return Verdict("can log in only at the target", "The source has locked it out", fix, matters)
        matters = key.role not in self.system and (key.role != self.user or key.role in self.logins)
        return of_property(key, self.outcome, meaningful, matters=matters)

    def _of_password(self, role: str) -> Iterator[Verdict]:
        key = Key(Kind.PASSWORD, role)
        outcome = self.outcome
        if key in outcome.refusals:
            consequence = f"Its clients cannot log in: {outcome.refusals[key]}"
            yield Verdict(
                "the target refuses its password", consequence, "set one at the target", needs_acceptance=True
            )
        elif Key(Kind.ROLE, role) not in outcome.changed:
            if role not in self.logins and outcome.source.get(key, "") != outcome.target.get(key):
                yield KEPT
        elif role not in self.logins and key not in outcome.source and key not in outcome.target:
            yield NO_PASSWORD

    def in_database(self, source: Database) -> list[Difference]:
        """Return the lost attributes that the objects or applications of this database depend on.

        A superuser who owns all tables, as in many small installations, loses nothing there.
        """
        found = source.run(OWNERS, tables.ignored(source)).fetchall()
        owners = {owner for owner, *_ in found}
        judged = []
        for role in sorted((owners | {*self.logins}) & self._at_target[0] - self._at_target[1] - {*self.system}):
            it = f"role {role}"
            rights = self._rights(role)
            others = sorted(owner for owner, is_table, *_ in found if is_table and owner not in rights)
            if self._loses(role, "SUPERUSER") and others:
                consequence = f"Its views, functions and clients cannot use the tables of {', '.join(others)}"
                fix = f"run GRANT {sql.Identifier(others[0]).as_string()} TO {sql.Identifier(role).as_string()}"
                fix += " at the source, or grant what it needs and accept this"
                judged.append((it, Verdict("is no superuser at the target", consequence, fix, needs_acceptance=True)))
            if self._loses(role, "LOGIN"):
                fix = "rename it at the source, or give its clients another role"
                judged.append((it, Verdict("owns objects, and cannot log in", WITHOUT["LOGIN"], fix, True)))
        for role in sorted(roles.having(self.outcome.source, "BYPASSRLS", "SUPERUSER") - self._at_target[1]):
            is_used = role in owners or role in self.logins or role not in {*self.administrators, self.user}
            rights = self._rights(role)
            hides = any(is_forced or (secured and owner not in rights) for owner, _, secured, is_forced in found)
            if hides and is_used and Key(Kind.ATTRIBUTE, role, "BYPASSRLS") not in self.outcome.target:
                fix = "run ALTER ROLE … BYPASSRLS as a superuser at the target"
                verdict = Verdict("bypasses row security only at the source", WITHOUT["BYPASSRLS"], fix, True)
                judged.append((f"role {role}", verdict))
        return verdicts.grouped(source.name, judged)

    def _loses(self, role: str, attribute: str) -> bool:
        key = Key(Kind.ATTRIBUTE, role, attribute)
        return key in self.outcome.source and key not in self.outcome.target

    @cached_property
    def _groups(self) -> dict[str, set[str]]:
        groups: dict[str, set[str]] = {}
        for key, options in self.outcome.target.items():
            if key.kind is Kind.MEMBERSHIP and "INHERIT" in options:
                groups.setdefault(key.role, set()).add(key.name)
        return groups

    def _rights(self, role: str) -> set[str]:
        """Return the roles whose rights this one has at the target."""
        rights = set()
        more = {role}
        while more:
            rights |= more
            more = {group for member in more for group in self._groups.get(member, ())} - rights
        return rights
