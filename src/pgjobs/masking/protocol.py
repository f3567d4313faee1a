"""The query ``check-masking`` and the job ``masking``. Both run in the source's primary.

Invariant: only the job's request has the receiver's password. The pod keeps it in memory, and no report repeats it.

A refresh is submitted once for each ``id``. The result is False if the source runs another one. The job publishes
:attr:`~pgjobs.Phase.COPY` at each heartbeat, and then a final phase. The next refresh replaces that report, so the job
also records its success in the receiver: its last statement sets the database's comment to :data:`FILLED`.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator
from typing import Any

from msgspec import Struct

from pgjobs import CHECK_MASKING, REFRESH, Goal, Request

FILLED = "pgherd: filled with masked rows"
OLDEST_MAJOR = 15


class Masking(Struct, frozen=True, kw_only=True):
    """A database and its rules. ``tables`` is the manifest's field as written; :mod:`.rules` reads it."""

    database: str
    tables: dict[str, Any] = {}

    def as_query(self) -> Request:
        """Return the request whose result is a :class:`Survey`. It reads only catalogs."""
        return Request.of(CHECK_MASKING, self)


class MaskedDump(Struct, frozen=True, kw_only=True):
    """The arguments of the stream ``dump-masked``. An older image would ignore a new option of ``dump``."""

    masking: Masking
    is_compressed: bool = False


class Locale(Struct, frozen=True, kw_only=True):
    """The options of ``CREATE DATABASE``. An empty locale means that the database has another provider."""

    encoding: str = "UTF8"
    lc_collate: str = "C"
    lc_ctype: str = "C"
    icu_locale: str = ""
    builtin_locale: str = ""


class Extension(Struct, frozen=True, kw_only=True):
    """An extension of the source. If it ``is_needed``, a definition in the copy depends on it."""

    name: str
    schema: str
    is_needed: bool = False


class Survey(Struct, frozen=True, kw_only=True):
    """The result of a check. A refresh can start if it has no ``obstacles``, each of which includes its fix."""

    obstacles: tuple[str, ...] = ()
    draft: dict[str, Any] = {}
    """Proposed rules for the columns without one, in the form of :attr:`Masking.tables`."""
    major: int = 0
    size: int = 0
    """Bytes of the tables that are not ``empty``, with their indexes."""
    locale: Locale = Locale()
    extensions: tuple[Extension, ...] = ()
    """In the order of their creation. The receiver creates those that it offers, and their schemas, before the job."""
    search_path: tuple[str, ...] = ()
    """The schemas that the database's owner searches; empty for PostgreSQL's default."""
    omitted: dict[str, int] = {}
    """The number of objects of each kind that the copy lacks."""

    def obstacles_for(self, major: int, offered: Collection[str]) -> Iterator[str]:
        """Yield all reasons why a receiver with this version and these extensions cannot get the copy."""
        yield from self.obstacles
        if major < self.major:
            yield f"the source runs PostgreSQL {self.major}, and the receiver {major}. To fix: upgrade the receiver"
        for extension in self.extensions:
            if extension.is_needed and extension.name not in offered:
                fix = "add it to spec.tenants.extensions of the receiver"
                yield f"the database needs the extension {extension.name}. To fix: {fix}"


class Receiver(Struct, frozen=True, kw_only=True):
    """An empty database, and its owner's login. The connection always uses TLS.

    With ``authorities`` (PEM), the server's certificate must be valid for ``name``, or for ``host`` if that is empty.
    """

    host: str
    port: int = 5432
    database: str
    user: str
    password: str
    authorities: str = ""
    name: str = ""

    def __repr__(self) -> str:
        """Omit the password."""
        return f"Receiver({self.host}:{self.port}/{self.database})"


class Refresh(Struct, frozen=True, kw_only=True):
    """The arguments of the job."""

    masking: Masking
    receiver: Receiver

    def as_job(self, id: str) -> Request:  # noqa: A002
        return Request.of(REFRESH, self, id=id, goal=Goal.PREPARE)


class RefreshResult(Struct, frozen=True, kw_only=True):
    """The facts in the job's last report. The message of a failure has the cause and the fix, and no value of a row."""

    tables: int = 0
    rows: int = 0
    omitted: dict[str, int] = {}


def cancellation(id: str) -> Request:  # noqa: A002
    """Return the request that ends this refresh. Its result is False if the refresh is not running."""
    return Request(kind=REFRESH, id=id, goal=Goal.CANCEL)
