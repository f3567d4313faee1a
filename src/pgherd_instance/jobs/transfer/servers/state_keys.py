"""Typed access to the text values of :mod:`state_storage`. Each call runs in the database's current transaction."""

from __future__ import annotations

import json
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Generic, Protocol, TypeVar

import msgspec

from pgherd_instance.jobs.transfer.servers.state_storage import Storage

T = TypeVar("T")


class Holder(Protocol):
    """A database that can have a state."""

    def find_storage(self) -> Storage | None: ...

    def storage(self) -> Storage: ...


@dataclass(frozen=True)
class State:
    """Base of a class whose attributes are each a :class:`Key` or a :class:`Prefix`."""

    holder: Holder


@dataclass(frozen=True)
class Codec(Generic[T]):
    """Converts between a value and its stored text. A missing key is decoded from the empty text."""

    decode: Callable[[str], T]
    encode: Callable[[T], str]


TEXT = Codec[str](str, str)
FLAG = Codec[bool](bool, lambda is_set: "true" if is_set else "")
NUMBER = Codec[int | None](
    lambda text: int(text) if text else None, lambda number: "" if number is None else str(number)
)


def as_json(value_type: type[T]) -> Codec[T]:
    """Return the codec of a structured value. Its text is ASCII, so it fits every encoding. The default is ``[]``."""
    return Codec(
        lambda text: msgspec.json.decode(text or "[]", type=value_type),
        lambda value: json.dumps(msgspec.to_builtins(value)),
    )


@dataclass(frozen=True)
class Value(Generic[T]):
    """One value in one database. Writing raises psycopg.Error if the database has no state."""

    holder: Holder
    key: str
    codec: Codec[T]

    def get(self) -> T:
        """Return the value, or its default if the key, the state or the database does not exist."""
        return self.codec.decode(self._text())

    def is_set(self) -> bool:
        return bool(self._text())

    def set(self, value: T) -> None:
        self.holder.storage().put({self.key: self.codec.encode(value)})

    def delete(self) -> None:
        self.holder.storage().delete(self.key)

    def _text(self) -> str:
        storage = self.holder.find_storage()
        return storage.get(self.key) if storage else ""


@dataclass(frozen=True)
class Values(Generic[T]):
    """Values by the name of an object, in one database. Each call raises psycopg.Error if that has no state."""

    holder: Holder
    prefix: str
    codec: Codec[T]

    def all(self) -> dict[str, T]:
        stored = self.holder.storage().starting_with(self.prefix)
        return {key.removeprefix(self.prefix): self.codec.decode(text) for key, text in stored.items()}

    def set(self, name: str, value: T) -> None:
        self.update({name: value})

    def update(self, values: Mapping[str, T]) -> None:
        self.holder.storage().put({self.prefix + name: self.codec.encode(value) for name, value in values.items()})

    def delete(self, name: str) -> None:
        self.holder.storage().delete(self.prefix + name)


@dataclass(frozen=True)
class Key(Generic[T]):
    """Declares a :class:`Value`."""

    key: str
    codec: Codec[T]

    def __get__(self, state: State, _: type) -> Value[T]:
        return Value(state.holder, self.key, self.codec)


@dataclass(frozen=True)
class Prefix(Generic[T]):
    """Declares :class:`Values`."""

    prefix: str
    codec: Codec[T]

    def __get__(self, state: State, _: type) -> Values[T]:
        return Values(state.holder, self.prefix, self.codec)
