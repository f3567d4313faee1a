"""Access rules that no PostgreSQL can load, or that reject a login which the cluster itself needs.

Invariant: only what is certain is reported. A rule that depends on a group, a file, a host name or an unknown address
may admit a login. The server has the last word on the syntax (:mod:`pgjobs.trials`).
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from ipaddress import ip_address, ip_network

from pgherd.desired.context import Context
from pgherd.desired.poolers.settings import pooler_user, poolers
from pgherd.errors import Fault
from pgherd.fields.suggestions import nearest
from pgjobs.access_rules import FIELD, Rule, is_address, lacking, parse

_KINDS = ("local", "host", "hostssl", "hostnossl", "hostgssenc", "hostnogssenc")
_WITH_TLS = ("host", "hostssl", "hostnogssenc")
_WITHOUT_TLS = ("host", "hostnossl", "hostnogssenc")
_OWN_METHODS = ("trust", "scram-sha-256", "md5", "password", "peer", "ident")
_METHODS = (*_OWN_METHODS, "reject", "cert", "gss", "sspi", "ldap", "radius", "pam", "bsd", "oauth")
_CLEARTEXT = ("password", "ldap", "radius", "pam", "bsd")
_NAME = re.compile(r'(?:"[^"]*"|[^\s,"])+')
_SIMPLE_PATTERN = re.compile(r"/[-\w^$|]*(?:\.[*+]?[-\w^$|]*){0,3}")
"""The regular expressions that mean the same in Python as in PostgreSQL, and that cannot take long."""
_REPLICATION = "replication"


def malformed(lines: Sequence[str]) -> Iterator[tuple[int, Fault]]:
    """Yield the position and fault of each malformed line. No fault quotes its line, which can hold a password."""
    for position, line in enumerate(lines):
        is_continuation = position > 0 and lines[position - 1].endswith("\\")
        rule = None if is_continuation else parse(line)
        if rule is not None and rule.kind and (found := _mistake(rule)):
            yield position, Fault(f"{FIELD}[{position}]", *found)


def _mistake(rule: Rule) -> tuple[str, str] | None:
    """Return the problem and its fix."""
    if rule.kind not in _KINDS:
        return "has no valid connection type", f"begin it with {nearest(rule.kind, _KINDS) or 'local or hostssl'}"
    address, _, bits = rule.address.partition("/")
    if is_address(address):
        most = ip_address(address).max_prefixlen
        if not bits and not is_address(rule.mask):
            return "has an address without a mask", f"write {address}/{most}"
        if bits.isdecimal() and float(bits) > most:
            return "has a mask that is longer than its address", f"write at most /{most}"
    if rule.method in _METHODS or (rule.method[:1].isdecimal() and rule.options and rule.kind != "local"):
        return None  # PostgreSQL reads more notations of an address and its mask than Python does
    form = f"{rule.kind} DATABASE USER {'' if rule.kind == 'local' else 'ADDRESS '}METHOD"
    method = nearest(rule.method, _METHODS) or "scram-sha-256"
    return "has no valid authentication method", f"write {form}, with a method such as {method}"


@dataclass(frozen=True)
class Login:
    """A login that the cluster needs. An empty ``database`` or ``address`` is unknown.

    ``ways`` has the matching connection types for each way in which the client tries to connect.
    """

    client: str
    role: str
    database: str
    ways: tuple[tuple[str, ...], ...]
    address: str = ""
    may_have_certificate: bool = True

    @property
    def rule(self) -> str:
        """A line that admits it."""
        database = _REPLICATION if self.database == _REPLICATION else "all"
        return f"local all {self.role} trust" if "local" in self.ways[0] else f"hostssl {database} {self.role} all md5"


def lockouts(ctx: Context, lines: Sequence[str], clients: Mapping[str, Sequence[str]]) -> dict[str, Fault]:
    """Return a fault for each client that the lines reject. ``clients`` has the known addresses of each role."""
    users = ctx.config.users
    parsed = [parse(line) for line in (*lines, *lacking(lines, users.super_username, users.replication_username))]
    rules = [rule for rule in parsed if rule is not None]
    if not lines or len(rules) < len(parsed):
        return {}
    found = {}
    for login in _logins(ctx, clients):
        ends = [_rejected_at(rules, login, kinds) for kinds in login.ways]
        if ends[0] is not None and None not in ends:
            found[login.client] = _lockout(login, ends[0] if ends[0] < len(lines) else None)
    return found


def asks_for_cleartext(lines: Sequence[str], role: str) -> bool:
    """True if a rule for the role may ask for its password itself. Rules in included files do not count."""
    for rule in filter(None, map(parse, "\n".join(lines).replace("\\\n", "").splitlines())):
        is_user = _names(rule.users, role)
        if rule.kind not in _WITH_TLS or is_user is False:
            continue
        if rule.method in _CLEARTEXT and (is_user or rule.method != "pam"):  # a group with tokens consists of people
            return True
        if is_user and rule.databases == rule.address == "all":
            return False
    return False


def _lockout(login: Login, position: int | None) -> Fault:
    who = f"{login.client} (role {login.role}{f' from {login.address}' if login.address else ''})"
    if position is None:
        return Fault(FIELD, f"has no line that admits {who}", f'add "{login.rule}"')
    return Fault(f"{FIELD}[{position}]", f"locks out {who}", f'put "{login.rule}" before it')


def _logins(ctx: Context, clients: Mapping[str, Sequence[str]]) -> Iterator[Login]:
    superuser, replication = ctx.config.users.super_username, ctx.config.users.replication_username
    yield Login("Patroni", superuser, "postgres", (("local",),))
    if ctx.postgresql.spec.number_of_instances > 1:
        for address in clients.get(replication, [""]):
            yield Login("the replicas", replication, _REPLICATION, (_WITH_TLS, _WITHOUT_TLS), address)
    if ctx.config.debug.enable_database_access is not False and not ctx.is_standby:
        for address in clients.get(superuser, [""]):
            yield Login("the operator", superuser, "postgres", (_WITH_TLS,), address, may_have_certificate=False)
    if poolers(ctx):
        for address in clients.get(pooler_user(ctx), [""]):
            yield Login("the pooler", pooler_user(ctx), "", (_WITH_TLS,), address)


def _rejected_at(rules: Sequence[Rule], login: Login, kinds: Sequence[str]) -> int | None:
    """Return the position of the rule that rejects the login, or of the end. None if it may be admitted."""
    for position, rule in enumerate(rules):
        is_user = _names(rule.users, login.role)
        matches = (rule.kind in kinds, _has_database(rule, login.database), is_user, _covers(rule, login.address))
        if False in matches:
            continue
        needs_certificate = rule.method == "cert" or any(one.startswith("clientcert=verify") for one in rule.options)
        if rule.method == "reject" or (needs_certificate and not login.may_have_certificate):
            if all(matches):
                return position
        elif is_user or rule.method != "pam":  # a group with tokens consists of people
            return None
    return len(rules)


def _names(field: str, name: str) -> bool | None:
    """True if a list of users or databases has the name. None if that is unknown."""
    entries = _NAME.findall(field)
    plain = [entry.replace('"', "") for entry in entries]
    if "all" in entries or name in plain:
        return True
    if name and any(_SIMPLE_PATTERN.fullmatch(entry) and re.search(entry[1:], name) for entry in plain):
        return True
    return None if not name or any(entry.startswith(("+", "@", "/", "same")) for entry in plain) else False


def _has_database(rule: Rule, database: str) -> bool | None:
    if database != _REPLICATION:
        return rule.databases != _REPLICATION and _names(rule.databases, database)
    return None if "@" in rule.databases else _REPLICATION in _NAME.findall(rule.databases)


def _covers(rule: Rule, address: str) -> bool | None:
    if rule.kind == "local" or rule.address == "all":
        return True
    try:
        return ip_address(address) in ip_network("/".join(filter(None, (rule.address, rule.mask))), strict=False)
    except ValueError:
        return None
