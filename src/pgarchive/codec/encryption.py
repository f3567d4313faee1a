"""Client-side encryption compatible with WAL-G: libsodium or OpenPGP (spec instance 1.4).

Content is encrypted after compression. Invariant: reading a stream that is truncated, modified or encrypted with
another key raises Damaged. Keys never appear in messages or ``repr``.
"""

from __future__ import annotations

import base64
import binascii
import contextlib
import hashlib
import logging
from collections.abc import Callable, Iterable, Iterator, Mapping
from datetime import datetime
from pathlib import Path
from typing import Protocol

from pgarchive.codec.key_variables import EARLIER_KEY, NO_KEY
from pgarchive.errors import ConfigurationError, Damaged

logger = logging.getLogger(__name__)

_PASSPHRASE = "_PASSPHRASE"
MESSAGE = 8192
"""Plaintext bytes per libsodium message, as in WAL-G."""
HEAD = 24 + MESSAGE + 17
"""Bytes at the beginning of an object that show its key: libsodium's header and first message."""
_KEY_SIZE = 32
_SHORTEST_TEXT = 25
_GPG_IDENTITIES = ("GPG_KEY_ID", "WALG_GPG_KEY_ID", "WALE_GPG_KEY_ID")


class Encryption(Protocol):
    """May be used by several threads at once."""

    @property
    def fingerprint(self) -> str:
        """A name for the key that may be stored and shown."""

    @property
    def can_decrypt(self) -> bool:
        """False for a public key."""

    @property
    def expires(self) -> datetime | None:
        """The end of the key's validity, if it has one. The key is used afterwards too."""

    def has_encrypted(self, head: bytes) -> bool:
        """True if an object whose first ``HEAD`` bytes are these was encrypted with this key."""

    def encrypt(self, content: Iterable[bytes]) -> Iterator[bytes]: ...

    def decrypt(self, content: Iterable[bytes]) -> Iterator[bytes]:
        """Raises Damaged."""


class Libsodium:
    """A secret stream of XChaCha20 and Poly1305: a header, then messages, the last of which is tagged as final."""

    def __init__(self, key: bytes) -> None:
        self._key = key
        self.can_decrypt, self.expires = True, None
        self.fingerprint = f"libsodium:{hashlib.blake2b(b'pgarchive', key=key, digest_size=8).hexdigest()}"

    def has_encrypted(self, head: bytes) -> bool:
        try:
            next(self.decrypt([head]))
        except Damaged:
            return False
        return True

    def encrypt(self, content: Iterable[bytes]) -> Iterator[bytes]:
        from nacl import bindings

        state = bindings.crypto_secretstream_xchacha20poly1305_state()
        yield bindings.crypto_secretstream_xchacha20poly1305_init_push(state, self._key)
        final = bindings.crypto_secretstream_xchacha20poly1305_TAG_FINAL
        push = bindings.crypto_secretstream_xchacha20poly1305_push
        for messages, is_last in _cut(content, MESSAGE):
            last = len(messages) - 1 if is_last else -1
            yield b"".join(push(state, text, tag=final if at == last else 0) for at, text in enumerate(messages))

    def decrypt(self, content: Iterable[bytes]) -> Iterator[bytes]:
        from nacl import bindings
        from nacl.exceptions import CryptoError

        size = bindings.crypto_secretstream_xchacha20poly1305_HEADERBYTES
        pieces = iter(content)
        header = b""
        while len(header) < size:
            piece = next(pieces, None)
            if piece is None:
                raise Damaged("the encrypted content ends too early")
            header += piece
        state = bindings.crypto_secretstream_xchacha20poly1305_state()
        bindings.crypto_secretstream_xchacha20poly1305_init_pull(state, header[:size], self._key)
        pull = bindings.crypto_secretstream_xchacha20poly1305_pull
        tag = None
        rest = (piece for beginning in ([header[size:]], pieces) for piece in beginning)
        for messages, _ in _cut(rest, MESSAGE + bindings.crypto_secretstream_xchacha20poly1305_ABYTES):
            texts = []
            for message in messages:
                try:
                    text, tag = pull(state, message)
                except (CryptoError, RuntimeError, ValueError):
                    raise Damaged("the content was changed, or encrypted with another key") from None
                texts.append(text)
            yield b"".join(texts)
        if tag != bindings.crypto_secretstream_xchacha20poly1305_TAG_FINAL:
            raise Damaged("the encrypted content ends too early")


def _cut(content: Iterable[bytes], size: int) -> Iterator[tuple[list[bytes], bool]]:
    """(messages of exactly this size, False), then (one or two messages that may be shorter, True)."""
    kept = b""
    for piece in content:
        kept += piece
        # The end is kept back: only the last message may be tagged as final.
        whole = max(0, (len(kept) - 1) // size)
        if whole:
            yield [kept[at * size : (at + 1) * size] for at in range(whole)], False
            kept = kept[whole * size :]
    yield [kept], True


def encryption_of(variables: Mapping[str, str]) -> Encryption | None:
    """Create the encryption that ``WALG_LIBSODIUM_KEY`` or ``WALG_PGP_KEY`` configures. Raises ConfigurationError."""
    if key := _secret(variables, "WALG_LIBSODIUM_KEY"):
        return Libsodium(_sodium_key(key, variables.get("WALG_LIBSODIUM_KEY_TRANSFORM") or "none"))
    key, identity = _secret(variables, "WALG_PGP_KEY"), next(filter(None, map(variables.get, _GPG_IDENTITIES)), "")
    if key or identity:
        from pgarchive.codec.openpgp import OpenPgp

        return OpenPgp(key, identity, variables.get("WALG_PGP_KEY_PASSPHRASE", ""))
    return None


def earlier_keys(variables: Mapping[str, str]) -> Iterator[Encryption | None]:
    """Yield the keys for reading, with None for ``NO_KEY``. An invalid one is logged: it must not stop archiving."""
    for name, text in sorted(variables.items()):
        if name.startswith(EARLIER_KEY) and not name.endswith(_PASSPHRASE) and text:
            readings = list(_readings(text.strip(), variables.get(name + _PASSPHRASE, "")))
            if not readings:
                logger.error("%s is ignored. To fix: give a libsodium key, an armoured PGP key or %s", name, NO_KEY)
            yield from readings


def _readings(text: str, passphrase: str) -> Iterator[Encryption | None]:
    """Yield each key that the text may stand for, so that the user need not remember its transform."""
    if text == NO_KEY:
        yield None
    elif "-----BEGIN PGP" in text:
        from pgarchive.codec.openpgp import OpenPgp

        with contextlib.suppress(ConfigurationError):
            yield OpenPgp(text, "", passphrase)
    else:
        for transform in ("none", "hex", "base64"):
            with contextlib.suppress(ConfigurationError):
                yield Libsodium(_sodium_key(text, transform))


def _secret(variables: Mapping[str, str], variable: str) -> str:
    """The value of the variable, or the content of the file that its ``_PATH`` names."""
    if variables.get(variable):
        return variables[variable]
    path = variables.get(f"{variable}_PATH")
    if not path:
        return ""
    try:
        return Path(path).read_text()
    except OSError as error:
        raise ConfigurationError(f"{variable}_PATH", f"names {path}: {error.strerror}", "correct it") from None


def _sodium_key(text: str, transform: str) -> bytes:
    decoders: Mapping[str, Callable[[str], bytes]] = {"hex": bytes.fromhex, "base64": base64.b64decode}
    text = text.strip()
    if transform == "none":
        if len(text) < _SHORTEST_TEXT:
            problem = f"is shorter than {_SHORTEST_TEXT} characters"
            raise ConfigurationError("WALG_LIBSODIUM_KEY", problem, "use a longer one")
        return text.encode()[:_KEY_SIZE].ljust(_KEY_SIZE, b"\0")
    if transform not in decoders:
        raise ConfigurationError("WALG_LIBSODIUM_KEY_TRANSFORM", f"is {transform!r}", "use none, hex or base64")
    try:
        key = decoders[transform](text)
    except (ValueError, binascii.Error):
        key = b""
    if len(key) != _KEY_SIZE:
        problem = f"is not {_KEY_SIZE} bytes in {transform}"
        raise ConfigurationError("WALG_LIBSODIUM_KEY", problem, "correct it, or WALG_LIBSODIUM_KEY_TRANSFORM")
    return key
