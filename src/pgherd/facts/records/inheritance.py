"""What an existing cluster keeps, although a new cluster would get something else.

The record is the value of :data:`~pgjobs.keys.TAKEN_OVER` for a cluster of the Zalando operator, and of
:data:`~pgjobs.keys.INHERITANCE` for any other. It holds no credentials.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from enum import StrEnum

import msgspec

from pgjobs.keys import FOLLOW_CONFIGURATION, INHERITANCE, TAKEN_OVER


class Kept(StrEnum):
    """A part of the inheritance that the user can give up, with :data:`~pgjobs.keys.FOLLOW_CONFIGURATION`."""

    STORE = "store"
    OPTIONS = "options"
    TEMPLATE = "template"

    def is_given_up(self, annotations: Mapping[str, str]) -> bool:
        return self in given_up(annotations)

    @property
    def how_to_give_up(self) -> str:
        return f"add {self} to the cluster's annotation {FOLLOW_CONFIGURATION}"


def given_up(annotations: Mapping[str, str]) -> list[str]:
    """Return the words in the annotation of a cluster. They may be misspelt."""
    return annotations.get(FOLLOW_CONFIGURATION, "").replace(",", " ").split()


class EarlierDefault(StrEnum):
    """A default that an existing cluster keeps, because today's would restart it or cut its clients off."""

    ASYNCHRONOUS = "asynchronous"
    NO_CERTIFICATE = "no-certificate"
    OPEN_DATABASES = "open-databases"
    TRANSACTION_POOLING = "transaction-pooling"


class KeptOption(msgspec.Struct, frozen=True, gc=False, rename="camel"):
    """The value that the objects had. It applies while the option is still ``instead_of``, as at the adoption."""

    value: str | bool
    instead_of: str | bool | None


class Inheritance(msgspec.Struct, frozen=True, gc=False, rename="camel", omit_defaults=True, kw_only=True):
    """The record of one cluster. All fields after ``options`` describe pod templates (spec api 6).

    ``is_recorded``
        the cluster was adopted with a record. It keeps its store and the kind of its password hashes.
    ``defaults``
        the :class:`EarlierDefault` values that it keeps. None in a record of 0.4.0 or earlier, and without a record.
    ``recovered_at``
        time of the recovery from whose backup it has taken ``defaults``.
    ``options``
        by the path of the option.
    ``auth_host``, ``bootstrap_users``
        initdb's default and ``bootstrap.users`` in ``SPILO_CONFIGURATION``.
    ``variables``
        those that the database container has because of IRSA.
    ``ignored_commands``
        sidecar → digest of the ``command`` that the manifest has, and the container lacks.
    ``backup_image_without_user``
        this image of logical backups runs as its own user, whatever ``spilo_runasuser`` says.
    """

    is_recorded: bool = False
    defaults: tuple[str, ...] | None = None
    recovered_at: str = ""
    options: dict[str, KeptOption] = {}
    auth_host: str = ""
    bootstrap_users: dict[str, dict[str, str | list[str]]] = {}
    lacks_bootstrap_labels: bool = False
    variables: dict[str, str] = {}
    ignored_commands: dict[str, str] = {}
    pooler_has_auth_type: bool = False
    backup_image_without_user: str = ""

    def keeps(self, default: EarlierDefault) -> bool:
        return default in (self.defaults or ())

    @property
    def record(self) -> str:
        return msgspec.json.encode(self).decode()


NOTHING_INHERITED = Inheritance()


def recorded_inheritance(text: str) -> Inheritance:
    """Decode :attr:`Inheritance.record`. Any other text, such as the ``true`` of 0.3.0, records nothing."""
    try:
        return msgspec.json.decode(text, type=Inheritance)
    except msgspec.DecodeError:
        return NOTHING_INHERITED


def record_with_defaults(annotated: Iterable[Mapping[str, str]]) -> Inheritance:
    """Return the first record in these objects' annotations that names the earlier defaults."""
    records = (one[key] for one in annotated for key in (TAKEN_OVER, INHERITANCE) if key in one)
    return next((one for one in map(recorded_inheritance, records) if one.defaults is not None), NOTHING_INHERITED)


def inherits_nothing(annotations: Mapping[str, str]) -> bool:
    """True if an object's record says that its cluster was created with today's defaults."""
    return TAKEN_OVER not in annotations and record_with_defaults([annotations]).defaults == ()
