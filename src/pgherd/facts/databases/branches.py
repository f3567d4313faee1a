"""The records of templates, spares and branches. Like a tenant's, each is the comment on a role.

A *template* is a masked copy of another cluster's database. A *spare* is a copy of a template that no object has yet.
A *branch* is a tenant's database that is dropped with its object. Templates and spares have a role and a database of
one name, which begins with their prefix. The fields are stored as JSON, so none may be renamed.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from datetime import datetime
from typing import TypeVar

import msgspec

from pgherd.facts.key import Key

TEMPLATE_PREFIX, SPARE_PREFIX = "pgherd_template_", "pgherd_spare_"
_TEMPLATE, _SPARE = "pgherd: template ", "pgherd: spare "
Record = TypeVar("Record")


@dataclass(frozen=True)
class SourceDatabase:
    """The database that a template copies."""

    namespace: str
    name: str
    database: str

    @property
    def cluster(self) -> Key:
        return Key(self.namespace, self.name)

    def __str__(self) -> str:
        return f"{self.cluster}/{self.database}"


@dataclass(frozen=True, kw_only=True)
class Branch:
    """The part of a tenant's record that allows a drop. ``origin`` is the object's ``from``, and ``uid`` its UID."""

    origin: str
    uid: str
    expires: datetime = field(compare=False)
    """An edit of ``ttl`` moves it, and the branch stays the same."""
    definition: str = ""
    """UID of the CRD. Under the same one, an absent object was deleted on purpose."""
    source: SourceDatabase | None = None
    size: int = 0
    """Bytes of its template."""


@dataclass(frozen=True, kw_only=True)
class TemplateRecord:
    """One refresh of the entry ``template``. It is ready once it has a ``size``, in bytes."""

    template: str
    source: SourceDatabase
    began: datetime
    rules: str
    """Digest of the source's rules."""
    request: str = ""
    """Value of the annotation that requests a refresh."""
    primary: str = ""
    """The receiver's pod to which the rows are sent."""
    search_path: tuple[str, ...] = ()
    size: int = 0

    @property
    def is_ready(self) -> bool:
        return self.size > 0

    @property
    def comment(self) -> str:
        return _TEMPLATE + encoded(self)


@dataclass(frozen=True, kw_only=True)
class SpareRecord:
    """A copy of the database ``copy_of``, which belongs to the entry ``template``."""

    template: str
    copy_of: str
    is_ready: bool = False

    @property
    def comment(self) -> str:
        return _SPARE + encoded(self)


def encoded(record: Branch | TemplateRecord | SpareRecord) -> str:
    return msgspec.json.encode(record).decode()


def decoded(text: str, kind: type[Record]) -> Record | None:
    """Return the record; None if the text is none."""
    try:
        return msgspec.json.decode(text, type=kind)
    except msgspec.MsgspecError:
        return None


def stock_in(role: str, comment: str) -> TemplateRecord | SpareRecord | None:
    """Return the record of a template or a spare. Under another name it counts for nothing."""
    if role.startswith(TEMPLATE_PREFIX) and comment.startswith(_TEMPLATE):
        return decoded(comment.removeprefix(_TEMPLATE), TemplateRecord)
    if role.startswith(SPARE_PREFIX) and comment.startswith(_SPARE):
        return decoded(comment.removeprefix(_SPARE), SpareRecord)
    return None
