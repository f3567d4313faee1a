"""Encoding of stored objects: compression, then encryption.

The name of an object shows its compression by its extension and says nothing about encryption. Objects that end in
``.json`` are stored as they are, without a codec.

The first bytes of an object select the key that reads it. While a key is set, unencrypted objects are accepted only on
request, because anyone who can write to the bucket could have made them.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from datetime import datetime
from functools import cached_property, partial
from itertools import chain

from pgarchive.codec import compression
from pgarchive.codec.compression import EXTENSIONS, Method, Piece
from pgarchive.codec.encryption import HEAD, Encryption, earlier_keys, encryption_of
from pgarchive.codec.key_variables import EARLIER_KEY, NO_KEY
from pgarchive.errors import Damaged


class Codec:
    """Thread-safe encoder and decoder, created by ``codec_of``."""

    def __init__(
        self,
        method: Method,
        level: int | None = None,
        encryption: Encryption | None = None,
        earlier: Callable[[], Iterable[Encryption | None]] = tuple,
    ) -> None:
        self._method, self._level, self._encryption, self._load_earlier = method, level, encryption, earlier

    @cached_property
    def _earlier(self) -> Sequence[Encryption | None]:
        return tuple(self._load_earlier())

    @property
    def suffix(self) -> str:
        """Suffix of written objects, such as ``.lz4``; empty without compression."""
        return f".{self._method.extension}" if self._method.extension else ""

    @property
    def fingerprint(self) -> str:
        """The name of the key with which objects are written."""
        return _fingerprint(self._encryption)

    @property
    def key_expires(self) -> datetime | None:
        return self._encryption.expires if self._encryption else None

    @property
    def is_write_only(self) -> bool:
        """True if only the public half of the key is known."""
        return self._encryption is not None and not self._encryption.can_decrypt

    @property
    def accepting_plain(self) -> Codec:
        """The codec that also reads unencrypted objects."""
        return Codec(self._method, self._level, self._encryption, lambda: (None, *self._earlier))

    @property
    def without_encryption(self) -> Codec:
        """The codec for objects stored before encryption was enabled."""
        return Codec(self._method, self._level)

    def encode(self, content: Iterable[Piece]) -> Iterator[bytes]:
        """Encode lazily. An input buffer may be reused once the next piece is requested."""
        compressed = compression.compress(self._method, self._level, content)
        return self._encryption.encrypt(compressed) if self._encryption else compressed

    def decode(self, name: str, content: Iterable[bytes]) -> Iterator[bytes]:
        """Decode the object ``name``. Its extension selects the compression method.

        :raises Damaged: during iteration, possibly after a valid prefix has been yielded.
        """
        pieces, beginning = iter(content), b""
        while len(beginning) < HEAD and (piece := next(pieces, None)) is not None:
            beginning += piece
        head, stored = beginning[:HEAD], chain([beginning], pieces)
        key = next(self._fitting(name, head), self._encryption)
        try:
            yield from compression.decompress(split_name(name)[1], key.decrypt(stored) if key else stored)
        except Damaged as error:
            # A missing key is the better explanation.
            self.key_of(name, head)
            raise Damaged(f"{name}: {error}") from None

    def key_of(self, name: str, head: bytes, recorded: str = "") -> str:
        """Return the fingerprint of the key that fits an object's first ``HEAD`` bytes.

        Raises Damaged if there is none. The message names the ``recorded`` fingerprint.
        """
        for key in self._fitting(name, head):
            return _fingerprint(key)
        if not head:
            raise Damaged(f"{name}: the content is empty")
        if compression.is_unencrypted(split_name(name)[1], head):
            raise Damaged(f"{name}: not encrypted, although a key is set (to read it, set {EARLIER_KEY}_0={NO_KEY})")
        if recorded in map(_fingerprint, (self._encryption, *self._earlier)):
            raise Damaged(f"{name}: the content was changed")
        cause = f"encrypted with the key {recorded}" if recorded else "damaged, or encrypted with another key"
        raise Damaged(f"{name}: {cause} (to read it, give that key in a variable such as {EARLIER_KEY}_1)")

    def _fitting(self, name: str, head: bytes) -> Iterator[Encryption | None]:
        """Yield the keys that fit. The earlier ones are loaded only if the caller asks for more."""

        def fits(key: Encryption | None) -> bool:
            return key.has_encrypted(head) if key else compression.is_unencrypted(split_name(name)[1], head)

        if fits(self._encryption):
            yield self._encryption
        yield from filter(fits, self._earlier)

    def names(self, plain: str) -> list[str]:
        """The names under which an object may be stored, the likeliest first."""
        suffixes = [self.suffix, *(f".{extension}" for extension in EXTENSIONS), ""]
        return [plain + suffix for suffix in dict.fromkeys(suffixes)]


def _fingerprint(key: Encryption | None) -> str:
    return key.fingerprint if key else NO_KEY


def split_name(name: str) -> tuple[str, str]:
    """``000000010000000000000002.lz4`` → (``000000010000000000000002``, ``lz4``); the second is empty if unknown."""
    plain, _, extension = name.rpartition(".")
    return (plain, extension) if extension in EXTENSIONS else (name, "")


def codec_of(variables: Mapping[str, str]) -> Codec:
    """Create the codec from ``WALG_COMPRESSION_METHOD`` and the key variables. Raises ConfigurationError."""
    return Codec(*compression.choose(variables), encryption_of(variables), partial(earlier_keys, variables))
