"""Builds a PKCS #10 request with a given subject, signed with a throwaway key.

``pgherd login`` needs one because Kubernetes records the requesting user only in a ``CertificateSigningRequest``, and
rejects invalid signatures. No certificate is ever issued, so the key protects nothing. That is why plain arithmetic is
enough here, without a library: RFC 2986 (the request), SEC 1 (the curve), FIPS 186-4 (ECDSA, P-256).
"""

from __future__ import annotations

import base64
import hashlib
import secrets
import textwrap

_FIELD = 2**256 - 2**224 + 2**192 + 2**96 - 1
_ORDER = 0xFFFFFFFF00000000FFFFFFFFFFFFFFFFBCE6FAADA7179E84F3B9CAC2FC632551
_BASE = (
    0x6B17D1F2E12C4247F8BCE6E563A440F277037D812DEB33A0F4A13945D898C296,
    0x4FE342E2FE1A7F9B8EE7EB4A7C0F9E162BCE33576B315ECECBB6406837BF51F5,
)
_Point = tuple[int, int] | None

_COMMON_NAME = bytes.fromhex("0603550403")
_KEY_TYPE = bytes.fromhex("06072a8648ce3d020106082a8648ce3d030107")
_ECDSA_WITH_SHA256 = bytes.fromhex("06082a8648ce3d040302")


def certificate_request(subject: str) -> str:
    """The request in PEM form."""
    private = secrets.randbelow(_ORDER - 1) + 1
    public = _times(private, _BASE)
    assert public is not None
    point = b"\x04" + b"".join(number.to_bytes(32, "big") for number in public)
    key = _sequence(_sequence(_KEY_TYPE), _tagged(0x03, b"\0" + point))
    name = _sequence(_tagged(0x31, _sequence(_COMMON_NAME, _tagged(0x0C, subject.encode()))))
    info = _sequence(_integer(0), name, key, _tagged(0xA0, b""))
    signature = _tagged(0x03, b"\0" + _signature(info, private))
    text = base64.b64encode(_sequence(info, _sequence(_ECDSA_WITH_SHA256), signature)).decode()
    kind = "CERTIFICATE REQUEST"
    return "\n".join((f"-----BEGIN {kind}-----", *textwrap.wrap(text, 64), f"-----END {kind}-----", ""))


def _signature(message: bytes, private: int) -> bytes:
    digest = int.from_bytes(hashlib.sha256(message).digest(), "big")
    while True:
        nonce = secrets.randbelow(_ORDER - 1) + 1
        point = _times(nonce, _BASE)
        first = point[0] % _ORDER if point else 0
        second = pow(nonce, -1, _ORDER) * (digest + first * private) % _ORDER
        if first and second:
            return _sequence(_integer(first), _integer(second))


def _times(factor: int, point: _Point) -> _Point:
    total: _Point = None
    while factor:
        if factor & 1:
            total = _plus(total, point)
        point, factor = _plus(point, point), factor >> 1
    return total


def _plus(left: _Point, right: _Point) -> _Point:
    if left is None or right is None:
        return left or right
    (x, y), (u, v) = left, right
    if x == u and (y + v) % _FIELD == 0:
        return None
    slope = (3 * x * x - 3) * pow(2 * y, -1, _FIELD) if left == right else (v - y) * pow(u - x, -1, _FIELD)
    across = (slope * slope - x - u) % _FIELD
    return across, (slope * (x - across) - y) % _FIELD


def _sequence(*parts: bytes) -> bytes:
    return _tagged(0x30, b"".join(parts))


def _integer(number: int) -> bytes:
    return _tagged(0x02, number.to_bytes(number.bit_length() // 8 + 1, "big"))


def _tagged(tag: int, content: bytes) -> bytes:
    """Encode a DER value, with its length in short or long form."""
    length = len(content)
    if length < 128:
        return bytes((tag, length)) + content
    size = (length.bit_length() + 7) // 8
    return bytes((tag, 0x80 | size)) + length.to_bytes(size, "big") + content
