"""The arguments of the requests for an import or export."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, fields
from typing import Any

from pgherd_instance.system.errors import InstanceError


@dataclass(frozen=True, kw_only=True)
class Request:
    """An import or an export.

    * ``id`` makes slots and schemas unique, among the transfers of this cluster and of all others.
    * ``url`` connects to the other server and contains its password.
    * ``databases`` are names or ``SOURCE=TARGET``. The default is the database in the URL of a source, or else all.
    * ``stage`` is ``follow``, ``switch``, ``back``, ``confirm``, or ``end`` after the manifest's section was removed.
    * ``max_rate`` limits the bytes per second that the copy and the comparison read; 0 is no limit.
    * ``logins`` are those of the applications, each as (Secret, user, password, database or empty).
    * ``address`` is the ``HOST:PORT`` at which the other server reaches this cluster.
    * ``exclude_schemas`` and ``exclude_tables`` (``SCHEMA.TABLE``) stay behind, in every database.
    * ``accepted`` are the ids of the differences that the switch may leave. It is None if the operator is too old to
      pass any.
    * ``refusal`` is the operator's reason against the switch.
    * ``abandons`` lets the stage ``end`` finish without the other server, if that is unreachable.

    With the stage ``end``, the options of the manifest's section are unknown and have their defaults.
    """

    id: str
    url: str = field(repr=False)
    direction: str = "import"
    databases: tuple[str, ...] = ()
    method: str = "logical"
    stage: str = "follow"
    max_retained_wal: int = 10 * 2**30
    max_rate: int = 0
    logins: Sequence[Sequence[str]] = field(default=(), repr=False)
    address: str = ""
    way_back: bool = False
    exclude_schemas: tuple[str, ...] = ()
    exclude_tables: tuple[str, ...] = ()
    accepted: tuple[str, ...] | None = ()
    refusal: str = ""
    abandons: bool = False

    @classmethod
    def of(cls, given: Mapping[str, Any]) -> Request:
        """Keys from a newer operator are ignored. Raises InstanceError, which never quotes a value."""
        try:
            known = {one.name: given[one.name] for one in fields(cls) if one.name in given}
            lists = {one.name: tuple(known[one.name]) for one in fields(cls) if one.default == () and one.name in known}
            return cls(**{"accepted": None, **known, **lists})
        except TypeError:
            raise InstanceError("the request must be a JSON object with the keys id and url") from None

    @property
    def name(self) -> str:
        """Name of the schema, publication, subscription, triggers and sessions; also the prefix of the slots."""
        return f"{PREFIX}{self.id}"

    @property
    def is_export(self) -> bool:
        return self.direction == "export"

    @property
    def replicates(self) -> bool:
        """False for the dump method, which copies all rows while writes are stopped."""
        return self.method == "logical"


PREFIX = "pgherd_transfer_"
