"""Objects as ``kubectl create`` sends them: Kubernetes' protobuf form, read only. Answers are JSON.

The numbers of the fields are published with the types (``hack/generators/pack_kubernetes_schema.py``). Go writes fields
that are not set as zeros, where JSON leaves them out; they are left out here too, unless Go tells a zero from nothing.
"""

from __future__ import annotations

import base64
import struct
from collections.abc import Iterator, Mapping
from datetime import UTC, datetime
from typing import Any

import msgspec

from localkube.api import Object
from localkube.schema import Node

MAGIC = b"k8s\0"
RAW = ("RawExtension", "FieldsV1")
TIMES = ("Time", "MicroTime")


def decode(data: bytes, node: Node) -> Object:
    """An object of this type.

    :raises ValueError: the bytes are something else.
    """
    if not data.startswith(MAGIC):
        raise ValueError("the body does not begin as Kubernetes' protobuf form does")
    try:
        envelope = dict(_fields(data[len(MAGIC) :]))
        kind = {number: value.decode() for number, value in _fields(envelope[1])}
        return {"apiVersion": kind[1], "kind": kind[2], **_message(node, _numbers(node), envelope[2])}
    except (KeyError, IndexError, TypeError, AttributeError, struct.error) as error:
        raise ValueError(f"the body is no {node.name} in Kubernetes' protobuf form") from error


def _fields(data: bytes) -> Iterator[tuple[int, Any]]:
    """Number and value: an int, or bytes (https://protobuf.dev/programming-guides/encoding/)."""
    at = 0
    while at < len(data):
        key, at = _varint(data, at)
        if key & 7 == 0:
            value, at = _varint(data, at)
            yield key >> 3, value
            continue
        if key & 7 == 2:
            size, at = _varint(data, at)
        else:
            size = {1: 8, 5: 4}[key & 7]
        yield key >> 3, data[at : at + size]
        at += size


def _varint(data: bytes, at: int) -> tuple[int, int]:
    """The value, and where the next one begins."""
    value = shift = 0
    while data[at] & 0x80:
        value |= (data[at] & 0x7F) << shift
        shift, at = shift + 7, at + 1
    return value | data[at] << shift, at + 1


def _numbers(node: Node) -> Mapping[str, Any]:
    numbers: Mapping[str, Any] = node.schema["x-protobuf"]
    return numbers


def _message(node: Node, numbers: Mapping[str, Any], data: bytes) -> Object:
    out: Object = {}
    for number, value in _fields(data):
        field = numbers.get(str(number), "")
        if isinstance(field, Mapping):
            out |= _message(node, field, value)
            continue
        name = field.removeprefix("*")
        child = node.fields.get(name)
        if child is None:
            continue
        if child.type == "array":
            out.setdefault(name, []).append(_value(child.item, value))
        elif child.extra is not None:
            entry = dict(_fields(value))
            out.setdefault(name, {})[entry[1].decode()] = _value(child.extra, entry.get(2, b""))
        elif (made := _value(child, value)) or field != name:
            out[name] = made
    return out


def _value(node: Node, value: Any) -> Any:
    if node.name in TIMES:
        seconds = dict(_fields(value)).get(1, 0)
        return datetime.fromtimestamp(seconds, UTC).strftime("%Y-%m-%dT%H:%M:%SZ") if seconds else None
    if node.name == "Quantity":
        return dict(_fields(value)).get(1, b"").decode()
    if node.name == "IntOrString":
        parts = dict(_fields(value))
        return parts.get(3, b"").decode() if parts.get(1) else _signed(parts.get(2, 0))
    if node.name in RAW:
        return msgspec.json.decode(dict(_fields(value)).get(1, b"") or b"null")
    if node.type == "boolean":
        return bool(value)
    if node.type == "integer":
        return _signed(value)
    if node.type == "number":
        return struct.unpack("<d", value)[0]
    if node.type == "string":
        return base64.b64encode(value).decode() if node.schema.get("format") == "byte" else value.decode()
    return _message(node, _numbers(node), value)


def _signed(value: int) -> int:
    return value - 2**64 if value >= 2**63 else value
