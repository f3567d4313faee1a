"""Reports how a database itself still differs after its properties were copied: owner, settings, privileges, locale."""

from __future__ import annotations

from collections.abc import Iterator

import psycopg

from pgherd_instance.jobs.transfer.differences import verdicts
from pgherd_instance.jobs.transfer.differences.of_roles import Roles, describe, of_property
from pgherd_instance.jobs.transfer.differences.verdicts import Verdict
from pgherd_instance.jobs.transfer.properties import server_settings
from pgherd_instance.jobs.transfer.properties.ledger import Outcome
from pgherd_instance.jobs.transfer.properties.new_database import OWNER, READ_ONLY
from pgherd_instance.jobs.transfer.properties.server_settings import Settings
from pgherd_instance.jobs.transfer.servers.sides import Database, Link
from pgherd_instance.replication.properties import Key, Kind
from pgjobs.differences import Difference

LOCALE = """
SELECT datcollate::text, datctype::text, coalesce(j ->> 'datlocprovider', 'c'),
  coalesce(j ->> 'datlocale', j ->> 'daticulocale', ''), coalesce(j ->> 'daticurules', ''), j ->> 'datcollversion',
  (SELECT spcname::text FROM pg_tablespace t WHERE t.oid = dattablespace)
FROM pg_database d, to_jsonb(d) j WHERE datname = current_database()
"""
HAS_ICU = "SELECT 1 FROM pg_collation WHERE collprovider = 'i' LIMIT 1"
SORTING = "ORDER BY, comparisons, upper() and lower() can give other results"


def compare(link: Link, outcome: Outcome, settings: Settings, roles: Roles) -> list[Difference]:
    source = outcome.source
    target = outcome.target
    moving = settings.moving
    meaningful = {*settings.meaningful, READ_ONLY.name}
    found = list(_of_locale(link))
    if source[OWNER] != target[OWNER]:
        found.append(_of_owner(link, outcome, roles))
    for key in source.keys() | target.keys():
        is_of_server = key == Key(Kind.SETTING, name=key.name) and key.name in moving and key not in source
        is_of_owner = key.kind is Kind.PRIVILEGE and key.role == target[OWNER] and key not in source
        if source.get(key) != target.get(key) and key != OWNER and not (is_of_server or is_of_owner):
            verdict = of_property(key, outcome, meaningful, matters=key.role not in roles.administrators)
            if key.role:
                verdict = verdict._replace(what=verdict.what.replace(describe(key), f"{describe(key)} for {key.role}"))
            found.append(verdict)
    refused = {
        key.name: reason for key, reason in outcome.refusals.items() if key.kind is Kind.SETTING and not key.role
    }
    return [*_listed(link.source, found), *server_settings.of_database(settings, refused)]


def foresee(link: Link, settings: Settings) -> list[Difference]:
    """Return what is known before the copy, with the ids that :func:`compare` will give it."""
    found = list(_of_locale(link) if link.target.exists() else _of_new_locale(link))
    return [*_listed(link.source, found), *server_settings.of_database(settings, server_settings.refusals(settings))]


def _listed(source: Database, found: list[Verdict]) -> list[Difference]:
    return verdicts.grouped(source.name, [(f"database {source.name}", verdict) for verdict in sorted(found)])


def _of_owner(link: Link, outcome: Outcome, roles: Roles) -> Verdict:
    old = outcome.source[OWNER]
    new = outcome.target[OWNER]
    reason = outcome.refusals.get(OWNER)
    consequence = f"{old} cannot alter it, and may not be able to create tables in the schema public"
    return Verdict(
        f"owned by {old} at the source, and by {new} at the target",
        consequence + (f". The target refuses it: {reason}" if reason else ""),
        f"make {old} its owner " + ("in spec.databases" if link.target.server.is_local else "at the target"),
        needs_acceptance=bool(reason) and old not in roles.administrators,
    )


def _locale(side: Database) -> tuple[str, str | None, str]:
    """Return the locale as a text, the version of its library, and the tablespace."""
    ((collation, ctype, provider, locale, rules, version, tablespace),) = side.run(LOCALE).fetchall()
    if provider != "c":
        return f"{'ICU' if provider == 'i' else 'builtin'} {locale} {rules}".strip(), version, tablespace
    return collation if ctype == collation else f"{collation} (LC_CTYPE {ctype})", version, tablespace


def _spelled(locale: str) -> str:
    """Version 16 writes the names of ICU's locales in a standard form."""
    return locale.lower().replace("utf-8", "utf8").replace("posix", "c").replace("_", "-")


def _lacking(locale: str) -> Verdict:
    return Verdict(f"the target lacks its locale {locale}", SORTING, "use a target that has it", needs_acceptance=True)


def _of_locale(link: Link) -> Iterator[Verdict]:
    (old, old_version, tablespace) = _locale(link.source)
    (new, new_version, there) = _locale(link.target)
    if tablespace not in (there, "pg_default"):
        yield verdicts.tablespace(tablespace)
    if _spelled(old) == _spelled(new):
        if old_version and new_version and old_version != new_version:
            what = f"its locale has version {old_version} at the source, and {new_version} at the target"
            yield Verdict(what, "Some texts can sort in another order. The indexes are built for the target's version")
    elif link.target.state.was_created.get():
        yield _lacking(old)
    else:
        fix = "drop the target's database before the copy, so that it is created like the source"
        yield Verdict(f"has the locale {old} at the source, and {new} at the target", SORTING, fix)


def _of_new_locale(link: Link) -> Iterator[Verdict]:
    """Predict whether a new database gets the source's locale. A locale is available if a session can select it."""
    server = link.target.server
    (locale, _, tablespace) = _locale(link.source)
    collation, ctype, provider, *_ = link.source.run(LOCALE).fetchall()[0]
    if tablespace != "pg_default":
        yield verdicts.tablespace(tablespace)
    try:
        for name in {collation, ctype}:
            server.rows("SELECT set_config('lc_time', %s, true)", name)
    except psycopg.DataError:
        yield _lacking(locale)
    else:
        if provider == "i" and not server.rows(HAS_ICU):
            yield _lacking(locale)
