"""Runs a script of helper objects over any earlier definitions: Spilo's, a release's, or those that a user changed.

``CREATE OR REPLACE`` refuses other parameter names, results and columns. Such a helper is dropped and created again,
with the privileges that it had.

Invariant: only helpers are dropped, and never with ``CASCADE``. A helper has a name from the script, belongs to the
superuser, and is granted to ``admin``. An application may have its own object of that name. Then the whole script is
undone, because it would also change the privileges of that object.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass

import psycopg
from psycopg import errors, sql

from pgherd_instance.postgres import sessions
from pgherd_instance.postgres.sessions import Session
from pgjobs.diverged import OWN_WORK

_STATEMENT = re.compile(r"^(?=(?:CREATE|DO|DROP|GRANT|REVOKE) )", re.MULTILINE)
"""The start of a statement. The scripts indent the bodies of their functions."""
_DEFINITION = re.compile(r"CREATE OR REPLACE (?P<kind>FUNCTION|VIEW) (?P<name>[\w.]+)(?:\((?P<parameters>[^)]*)\))?")
_INCOMPATIBLE = (errors.InvalidFunctionDefinition, errors.InvalidTableDefinition, errors.WrongObjectType)

_PRIVILEGES = """
SELECT privilege_type, rolname, is_grantable
  FROM (SELECT proacl, proowner FROM pg_proc WHERE oid = to_regprocedure(%(function)s)
        UNION ALL
        SELECT relacl, relowner FROM pg_class WHERE oid = to_regclass(%(view)s)) AS object (acl, owner),
       aclexplode(acl) JOIN pg_roles ON pg_roles.oid = grantee
 WHERE pg_get_userbyid(owner) = current_user
"""
_DEPENDENT_VIEWS = """
SELECT DISTINCT ev_class::regclass::text FROM pg_depend JOIN pg_rewrite ON pg_rewrite.oid = objid
 WHERE classid = 'pg_rewrite'::regclass AND refclassid = 'pg_proc'::regclass
   AND refobjid = to_regprocedure(%(function)s)
"""


class _ForeignObject(Exception):
    """An object with this name of a helper is none."""


@dataclass(frozen=True)
class _Helper:
    """A ``function`` or ``view``. The ``signature`` of a function includes the types of its input."""

    kind: str
    name: str
    signature: str
    statement: str

    @property
    def query_parameters(self) -> dict[str, str | None]:
        return {"function": None, "view": None, self.kind: self.signature}


def run(server: Session, script: str) -> list[str]:
    """Run the script in one transaction, and return why helpers keep an earlier definition. Raises psycopg.Error."""
    try:
        with server.transaction():
            server.execute(OWN_WORK)
            server.execute(script.encode())
    except _INCOMPATIBLE:
        try:
            with server.transaction():
                server.execute(OWN_WORK)
                return _run_each_statement(server, script)
        except _ForeignObject as name:
            return [f"{name} belongs to an application, so its schema is left alone"]
    return []


def _run_each_statement(server: Session, script: str) -> list[str]:
    statements = {text: _helper(text) for text in _STATEMENT.split(script)}
    views = {helper.name: helper for helper in statements.values() if helper and helper.kind == "view"}
    problems = []
    for text, helper in statements.items():
        try:
            with server.transaction():
                server.execute(text.encode())
        except _INCOMPATIBLE:
            if helper is None:
                raise
            if reason := _replace(server, helper, views):
                problems.append(f"{helper.kind} {helper.name}: keeps another definition, because {reason}")
    return problems


def _helper(statement: str) -> _Helper | None:
    match = _DEFINITION.match(statement)
    if match is None:
        return None
    signature = match["name"]
    if match["parameters"] is not None:
        parameters = (parameter.split() for parameter in match["parameters"].split(","))
        signature += f"({', '.join(words[-1] for words in parameters if words and words[0] != 'OUT')})"
    return _Helper(match["kind"].lower(), match["name"], signature, statement)


def _replace(server: Session, helper: _Helper, views: Mapping[str, _Helper]) -> str:
    """Drop and create the helper, and those of the ``views`` that use it. Return the reason if nothing was changed."""
    dependent = server.execute(_DEPENDENT_VIEWS, helper.query_parameters).fetchall()
    replaced = [helper, *(views[name] for (name,) in dependent if name in views)]
    privileges = {one: server.execute(_PRIVILEGES, one.query_parameters).fetchall() for one in replaced}
    for one in replaced:
        if not any(role == "admin" for _, role, _ in privileges[one]):
            raise _ForeignObject(one.name)
    try:
        with server.transaction():
            for one in reversed(replaced):
                server.execute(f"DROP {one.kind} {one.signature} RESTRICT".encode())
            for one in replaced:
                server.execute(one.statement.encode())
                for privilege, role, is_grantable in privileges[one]:
                    server.execute(_grant(one, privilege, role, is_grantable=is_grantable))
    except psycopg.Error as error:
        return (error.diag.message_detail or sessions.message(error)).partition("\n")[0]
    return ""


def _grant(helper: _Helper, privilege: str, role: str, *, is_grantable: bool) -> sql.Composed:
    kind = "FUNCTION" if helper.kind == "function" else "TABLE"
    option = " WITH GRANT OPTION" if is_grantable else ""
    return sql.SQL(f"GRANT {privilege} ON {kind} {helper.signature} TO {{}}{option}").format(sql.Identifier(role))
