"""Points an application's Secret at the target of an import or export, and back.

Only a Secret with the label :data:`~pgjobs.keys.REDIRECT` is read or changed. No field of the manifest names it, so the
author of a manifest cannot redirect an application without the right to edit its Secret.

A connection changes only if its database is known to move: it names that database, or the annotation
:data:`~pgjobs.keys.REDIRECT_DATABASES` does. Applications name their keys freely, so a key that is not understood may
name any database.

Only the address, the database's name and a disabled TLS change. The login stays, and no value of the cluster's own
Secrets is copied. The previous values are written in the same update, under the key :data:`PREVIOUS`.
"""

from __future__ import annotations

import json
import re
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, NamedTuple
from urllib.parse import parse_qsl, quote, unquote, urlsplit

import msgspec

from pgherd.desired.databases.secrets import encoded_secret
from pgherd.facts.objects.config_and_storage import SecretObject
from pgherd.facts.secret import Secret
from pgjobs.keys import APPLIED, REDIRECT, REDIRECT_DATABASES

PREVIOUS = ".pgherd-previous"
PORT = "5432"
_URL = re.compile(
    r"""(?P<scheme>(?:postgres(?:ql)?|postgis|pgsql)(?:\+\w+)?://)(?P<login>[^\s/"']*@)?
    (?P<host>\[[^\]]+\]|[\w.-]+)(?::(?P<port>\d+))?(?![\w.,:@-])
    (?:/(?P<database>[^\s?"'\#;]*))?(?P<query>\?[^\s"']*)?""",
    re.VERBOSE,
)
_LIBPQ_PAIR = re.compile(r"(\w+)\s*=\s*('(?:[^'\\]|\\.)*'|\S*)")
_SEMICOLON_PAIR = re.compile(r"(\w[\w ]*?)\s*=\s*([^;\n]*)")
_HOST_KEY = re.compile(r"(.*?)(?:hostname|host|server|endpoint|address)(.*)")
_WORDS = {
    "port": ("port",),
    "database": ("dbname", "database", "db", "name"),
    "user": ("user", "username", "user id"),
    "password": ("password", "pass"),
    "sslmode": ("sslmode", "ssl_mode", "ssl mode"),
}
Fields = dict[str, str]
"""The parts of one connection: ``host`` and the keys of ``_WORDS``."""


class _Connection(NamedTuple):
    """``keys`` maps each field to its key, for a connection that is spread over several."""

    fields: Fields
    keys: Fields


@dataclass(frozen=True)
class Route:
    """``old`` is a regular expression for the source's host. ``databases`` maps the moved ones to their new names."""

    old: str
    old_port: str
    host: str
    port: str
    databases: Mapping[str, str] = field(default_factory=dict)
    has_tls: bool = False

    @classmethod
    def of(cls, direction: str, namespace: str, cluster: str, url: Secret, databases: Mapping[str, str]) -> Route:
        """``url`` is that of the other server."""
        try:
            parts = urlsplit(url.reveal().strip())
            host, port = parts.hostname or "", str(parts.port or PORT)
        except ValueError:
            host, port = "", PORT
        host = f"[{host}]" if ":" in host else host
        if direction == "import":
            return cls(re.escape(host) or "(?!)", port, f"{cluster}.{namespace}.svc", PORT, databases, has_tls=True)
        ours = rf"{re.escape(cluster)}(-pooler)?(\.{re.escape(namespace)}(\.svc(\.[\w.-]+)?)?)?"
        return cls(ours if host else "(?!)", PORT, host, port, databases)

    def begins_at(self, fields: Fields) -> bool:
        return bool(re.fullmatch(self.old, fields["host"], re.IGNORECASE)) and fields.get("port", PORT) == self.old_port

    def keeps_names(self, databases: Sequence[str]) -> bool:
        """True if there are databases, and each moves under its own name."""
        return bool(databases) and all(self.databases.get(name) == name for name in databases)

    def of_secret(self, secret: SecretObject) -> Route:
        """Return the route for this Secret's connections, in which the empty name stands for those that it states."""
        return replace(self, databases={**self.databases, "": ""}) if self.keeps_names(stated(secret)) else self

    def changes(self, fields: Fields) -> Fields:
        """Return the fields that change; none unless the connection leads to a database that is known to move."""
        database = fields.get("database", "")
        if not self.begins_at(fields) or database not in self.databases:
            return {}
        new = {"host": self.host, "port": self.port, "database": self.databases.get(database, "")}
        if self.has_tls and fields.get("sslmode", "").lower() == "disable":
            new["sslmode"] = "require"  # the cluster rejects connections without TLS
        defaults = {"port": PORT, "database": ""}
        return {name: value for name, value in new.items() if value != fields.get(name, defaults.get(name))}


def unusable(secret: SecretObject) -> str:
    """Return why the Secret cannot be redirected; empty if it can."""
    if secret.immutable:
        return "it is immutable"
    return "it belongs to a cluster" if APPLIED in secret.metadata.annotations else ""


def stated(secret: SecretObject) -> list[str]:
    """Return the databases of the annotation."""
    return [name.strip() for name in secret.metadata.annotations.get(REDIRECT_DATABASES, "").split(",") if name.strip()]


def stating(secret: SecretObject, databases: Iterable[str]) -> SecretObject:
    """Return a copy with these databases in its annotation."""
    annotations = {**secret.metadata.annotations, REDIRECT_DATABASES: ",".join(databases)}
    return msgspec.structs.replace(secret, metadata=msgspec.structs.replace(secret.metadata, annotations=annotations))


def unnamed(secret: SecretObject, route: Route) -> list[str]:
    """Return the keys of the connections to the source that name no database."""
    return sorted(
        {key for key, fields in _connections(secret) if route.begins_at(fields) and not fields.get("database")}
    )


def naming(secret: SecretObject, route: Route, databases: Collection[str]) -> list[str]:
    """Return the keys that belong to no connection and have one of these names, if a key with only a host changes.

    The application may use that host for these databases too.
    """
    data, route = _texts(secret), route.of_secret(secret)
    spread = list(_spread(data))
    if not any(route.changes(one.fields) for one in spread):
        return []
    understood = {key for one in spread for key in one.keys.values()}
    return sorted(key for key in data.keys() - understood if data[key].strip() in databases)


def rewritten(secret: SecretObject, route: Route) -> dict[str, Secret]:
    """Return the keys that change, with their new values."""
    data, route = _texts(secret), route.of_secret(secret)
    new = {key: _rewrite_text(value, route) for key, value in data.items()}
    for fields, keys in _spread(data):
        changes = route.changes(fields)
        if "port" not in keys and ":" + fields.get("port", "") in data[keys["host"]] and changes:
            changes["host"] = f"{route.host}:{route.port}"
            changes.pop("port", None)
        if changes.keys() <= keys.keys():
            new |= {keys[name]: value for name, value in changes.items()}
    return {key: Secret(value) for key, value in new.items() if value != data[key]}


def left(secret: SecretObject, route: Route) -> list[str]:
    """Return the keys that would still name the source's host."""
    values = _texts(secret) | {key: value.reveal() for key, value in rewritten(secret, route).items()}
    mention = re.compile(rf"(?<![\w.-])(?:{route.old})(?![\w.-])", re.IGNORECASE)
    return sorted(key for key, value in values.items() if mention.search(value))


def logins(secret: SecretObject, route: Route) -> list[tuple[str, str, str, str]]:
    """Return (Secret, user, password, database) for each complete login at the source. Never print the result."""
    found = (
        (secret.metadata.name, fields["user"], fields["password"], database)
        for _, fields in _connections(secret)
        for database in [fields.get("database") or min(stated(secret), default="")]
        if route.begins_at(fields) and fields.get("user") and fields.get("password")
    )
    return sorted(set(found))


def verifies_certificate(secret: SecretObject, route: Route) -> bool:
    changes = route.of_secret(secret).changes
    return any("verify" in one.get("sslmode", "").lower() for _, one in _connections(secret) if changes(one))


def patch(secret: SecretObject, route: Route | None, *, is_last: bool) -> dict[str, Any]:
    """Return the merge patch that follows the route. Empty if nothing changes.

    A route without databases restores the previous values, and None keeps the current ones. With ``is_last``, the
    previous values, the label and the annotation are removed.
    """
    previous = _previous(secret)
    data: dict[str, Secret | None] = {}
    if route is not None and not unusable(secret):
        if not route.databases:
            data = {key: Secret(value) for key, value in previous.items()}
        elif changes := rewritten(secret, route):
            previous = {key: secret.data[key].reveal() for key in changes} | previous
            data = {**changes, PREVIOUS: Secret(json.dumps(previous))}
    if previous and not secret.immutable and (is_last or (route is not None and not route.databases)):
        data[PREVIOUS] = None
    changed = {key: None if value is None else encoded_secret(value) for key, value in data.items()}
    return ({"data": changed} if changed else {}) | ({"metadata": released(secret)} if is_last else {})


def released(secret: SecretObject) -> dict[str, Any]:
    """Return the merge patch of the metadata after which no transfer changes the Secret."""
    return {"labels": {REDIRECT: None}} | ({"annotations": {REDIRECT_DATABASES: None}} if stated(secret) else {})


def _previous(secret: SecretObject) -> Fields:
    try:
        stored = json.loads(secret.data[PREVIOUS].reveal())
        return {key: value for key, value in stored.items() if isinstance(value, str) and key in secret.data}
    except (KeyError, ValueError, AttributeError):
        return {}


def _texts(secret: SecretObject) -> Fields:
    """Binary values are left out, because they could not be written back."""
    values = {key: value.reveal() for key, value in secret.data.items() if key != PREVIOUS}
    return {key: value for key, value in values.items() if "\ufffd" not in value}


def _connections(secret: SecretObject) -> Iterator[tuple[str, Fields]]:
    """Yield each connection with the key that has its host."""
    data = _texts(secret)
    for key, value in data.items():
        yield from ((key, _of_url(found)) for found in _URL.finditer(value))
        yield from ((key, fields) for fields, _ in _of_keywords(value))
    yield from ((keys["host"], fields) for fields, keys in _spread(data))


def _rewrite_text(text: str, route: Route) -> str:
    """Rewrite the URLs anywhere in the text, or the text as one connection string."""
    for fields, keys in _of_keywords(text):
        changes, pair = route.changes(fields), _pair_of(text)
        by_key = {keys[name]: value for name, value in changes.items() if name in keys}
        for found in reversed([found for found in pair.finditer(text) if found[1] in by_key]):
            value = by_key[found[1]]
            if pair is _LIBPQ_PAIR and re.search(r"[\s'\\]", value):
                value = "'" + re.sub(r"['\\]", r"\\\g<0>", value) + "'"
            if found[1] == keys["host"] and "port" in changes.keys() - keys.keys():
                value += f"{' ' if pair is _LIBPQ_PAIR else ';'}port={route.port}"
            text = text[: found.start(2)] + value + text[found.end(2) :]
    return _URL.sub(lambda found: _rewrite_url(found, route), text)


def _rewrite_url(found: re.Match[str], route: Route) -> str:
    changes = route.changes(_of_url(found))
    if not changes:
        return found[0]
    database = quote(changes["database"], safe="") if "database" in changes else found["database"]
    query = re.sub(r"\bsslmode=disable\b", f"sslmode={changes.get('sslmode', 'disable')}", found["query"] or "")
    path = "" if database is None else f"/{database}"
    return f"{found['scheme']}{found['login'] or ''}{route.host}:{route.port}{path}{query}"


def _of_url(found: re.Match[str]) -> Fields:
    user, _, password = (found["login"] or "").removesuffix("@").partition(":")
    parts = {"port": found["port"], "database": found["database"], "user": user, "password": password}
    query = dict(parse_qsl((found["query"] or "")[1:]))
    options = {name: value for name, value in query.items() if name in _WORDS}
    fields = {**{name: unquote(value) for name, value in parts.items() if value}, **options, "host": found["host"]}
    # Some drivers prefer these options to the URL's own parts, and they are not rewritten.
    if query.keys() & {"host", "hostaddr", "port"}:
        fields["host"] = ""
    if query.keys() & {"dbname", "database"}:
        fields.pop("database", None)
    return fields


def _pair_of(text: str) -> re.Pattern[str]:
    return (
        _SEMICOLON_PAIR
        if re.search(r"(?i)\b(host|server)\s*=\s*[\w.-]+\s*(;|\Z)", text) and ";" in text
        else _LIBPQ_PAIR
    )


def _of_keywords(text: str) -> Iterator[_Connection]:
    """Read ``host=… port=…`` of libpq, or ``Host=…;Port=…`` of .NET and PHP."""
    if "\n" not in text.strip() and not _URL.search(text):
        pairs = {key: _unquoted(value.strip()) for key, value in _pair_of(text).findall(text)}
        yield from (one for one in _spread(pairs) if ":" not in pairs[one.keys["host"]])


def _unquoted(value: str) -> str:
    return re.sub(r"\\(.)", r"\1", value[1:-1]) if value.startswith("'") else value


def _spread(data: Fields) -> Iterator[_Connection]:
    """Read keys such as ``DB_HOST`` together with ``DB_PORT`` and ``DB_NAME``."""
    by_lower = {key.lower(): key for key in data}
    for lower, key in by_lower.items():
        if not (around := _HOST_KEY.fullmatch(lower)):
            continue
        keys = {"host": key}
        for name, words in _WORDS.items():
            if sibling := next(filter(None, (by_lower.get(f"{around[1]}{word}{around[2]}") for word in words)), ""):
                keys[name] = sibling
        fields = {name: data[key].strip() for name, key in keys.items()}
        if "port" not in keys and (with_port := re.fullmatch(r"([\w.-]+):(\d+)", fields["host"])):
            fields["host"], fields["port"] = with_port.groups()
        yield _Connection(fields, keys)
