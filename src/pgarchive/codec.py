"""Encoding of stored objects: compression, then encryption.

The name of an object shows its compression by its extension and says nothing about encryption. Objects that end in
``.json`` are stored as they are, without a codec.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping

from pgarchive import compression
from pgarchive.compression import EXTENSIONS, Method, Piece
from pgarchive.encryption import Encryption, encryption_of
from pgarchive.errors import Damaged


class Codec:
    """Thread-safe encoder and decoder, created by ``codec_of``."""

    def __init__(self, method: Method, level: int | None = None, encryption: Encryption | None = None) -> None:
        self._method, self._level, self._encryption = method, level, encryption

    @property
    def suffix(self) -> str:
        """Suffix of written objects, such as ``.lz4``; empty without compression."""
        return f".{self._method.extension}" if self._method.extension else ""

    @property
    def encrypts(self) -> bool:
        return self._encryption is not None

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
        try:
            clear = self._encryption.decrypt(content) if self._encryption else content
            yield from compression.decompress(split_name(name)[1], clear)
        except Damaged as error:
            raise Damaged(f"{name}: {error}") from None

    def names(self, plain: str) -> list[str]:
        """The names under which an object may be stored, the likeliest first."""
        suffixes = [self.suffix, *(f".{extension}" for extension in EXTENSIONS), ""]
        return [plain + suffix for suffix in dict.fromkeys(suffixes)]


def split_name(name: str) -> tuple[str, str]:
    """``000000010000000000000002.lz4`` → (``000000010000000000000002``, ``lz4``); the second is empty if unknown."""
    plain, _, extension = name.rpartition(".")
    return (plain, extension) if extension in EXTENSIONS else (name, "")


def codec_of(variables: Mapping[str, str]) -> Codec:
    """Create the codec from ``WALG_COMPRESSION_METHOD`` and the key variables. Raises ConfigurationError."""
    return Codec(*compression.choose(variables), encryption_of(variables))
