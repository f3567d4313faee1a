"""Conversion between JSON, plain manifests and views."""

from __future__ import annotations

import base64
from typing import Any, TypeVar

import msgspec

from pgherd.facts.secret import Secret

T = TypeVar("T")

_decoders: dict[type[Any], msgspec.json.Decoder[Any]] = {}


def decoder(view: type[T]) -> msgspec.json.Decoder[T]:
    """The decoder of a view, made once."""
    made = _decoders.get(view)
    if made is None:
        made = _decoders[view] = msgspec.json.Decoder(view, dec_hook=from_wire)
    return made


def from_wire(expected: type, value: Any) -> Any:
    """Decode Secrets from JSON. This is msgspec's ``dec_hook``."""
    if expected is Secret and isinstance(value, str):
        return Secret(base64.b64decode(value).decode("utf-8", "replace"))
    raise NotImplementedError(expected)


def _to_wire(value: Any) -> Any:
    if isinstance(value, Secret):
        return value.reveal()
    raise TypeError(f"{type(value).__name__} is not part of a manifest")


def plain(manifest: Any) -> Any:
    """Return the manifest as plain JSON with Secrets revealed, for sending. Never store or log the result."""
    return msgspec.to_builtins(manifest, enc_hook=_to_wire)


def decode(view: type[T], body: bytes | msgspec.Raw) -> T:
    """Decode one object. Nulls where a view has a collection read as absent: Go writes an empty one like that."""
    try:
        return decoder(view).decode(body)
    except msgspec.ValidationError:
        return decoder(view).decode(msgspec.json.encode(_without_nulls(msgspec.json.decode(body))))


def _without_nulls(value: Any) -> Any:
    if isinstance(value, dict):
        return {key: _without_nulls(member) for key, member in value.items() if member is not None}
    return [_without_nulls(item) for item in value] if isinstance(value, list) else value
