"""Decoding of API responses into views, with one cached decoder per view.

This is the operator's only hot path, because every watch event passes through it. An event and its object are decoded
in one pass. A second, slower pass handles events that do not fit the view: errors, which contain a ``Status``, and
bookmarks with ``"containers": null``.
"""

from __future__ import annotations

from typing import Any, Generic, TypeVar

import msgspec

from pgherd.facts.objects.decoding import decode, decoder, from_wire
from pgherd.facts.objects.metadata import Metadata

T = TypeVar("T")


class ListMeta(msgspec.Struct, gc=False, rename="camel"):
    """``metadata`` of a list. A watch continues from ``resource_version``."""

    resource_version: str = ""
    continue_: str = msgspec.field(default="", name="continue")


class Page(msgspec.Struct, Generic[T], gc=False):
    """One page of a list."""

    items: list[T]
    metadata: ListMeta = msgspec.field(default_factory=ListMeta)


class WatchEvent(msgspec.Struct, Generic[T], gc=False):
    """``type`` is ADDED, MODIFIED, DELETED, BOOKMARK or ERROR."""

    type: str
    object: T


class StatusCause(msgspec.Struct, gc=False):
    """One cause of a failed request."""

    reason: str = ""
    message: str = ""
    field: str = ""


class StatusDetails(msgspec.Struct, gc=False, rename="camel"):
    """Details of a failed request."""

    name: str = ""
    kind: str = ""
    causes: list[StatusCause] | None = None
    retry_after_seconds: int = 0


class Status(msgspec.Struct, gc=False):
    """``v1`` Status: the response to a failed call, and the object of an ERROR event."""

    status: str = ""
    message: str = ""
    reason: str = ""
    code: int = 0
    details: StatusDetails | None = None


class AnyObject(msgspec.Struct, gc=False):
    """Any object, for its name and version."""

    metadata: Metadata = Metadata()


class Decoders(Generic[T]):
    """The three decoders of a view: object, page, event."""

    def __init__(self, view: type[T]) -> None:
        self.object: msgspec.json.Decoder[T] = decoder(view)
        self.page: msgspec.json.Decoder[Page[T]] = msgspec.json.Decoder(Page[view], dec_hook=from_wire)  # type: ignore[valid-type]
        self.event: msgspec.json.Decoder[WatchEvent[T]] = msgspec.json.Decoder(
            WatchEvent[view],  # type: ignore[valid-type]
            dec_hook=from_wire,
        )


_decoders: dict[type[Any], Decoders[Any]] = {}


def decoders(view: type[T]) -> Decoders[T]:
    """The decoders of a view."""
    cached = _decoders.get(view)
    if cached is None:
        cached = _decoders[view] = Decoders(view)
    return cached


status: msgspec.json.Decoder[Status] = msgspec.json.Decoder(Status)
raw_event: msgspec.json.Decoder[WatchEvent[msgspec.Raw]] = msgspec.json.Decoder(WatchEvent[msgspec.Raw])
_raw_page: msgspec.json.Decoder[Page[msgspec.Raw]] = msgspec.json.Decoder(Page[msgspec.Raw])
mapping: msgspec.json.Decoder[dict[str, Any]] = msgspec.json.Decoder(dict[str, Any])


def page(view: type[T], body: bytes) -> tuple[Page[T], list[str]]:
    """Decode a page; objects that do not fit their view are left out and described in the second value."""
    try:
        return decoders(view).page.decode(body), []
    except msgspec.ValidationError:
        raw = _raw_page.decode(body)
    items, problems = [], []
    for item in raw.items:
        try:
            items.append(decode(view, item))
        except msgspec.ValidationError as error:
            problems.append(f"{_named(item)}: {error}")
    return Page(items, raw.metadata), problems


def _named(item: msgspec.Raw) -> str:
    try:
        metadata = decode(AnyObject, item).metadata
    except msgspec.ValidationError:
        return "an object without usable metadata"
    return f"{metadata.namespace}/{metadata.name}"
