"""An OpenPGP key for tests, and messages in the form that WAL-G 3.0.5 writes."""

from __future__ import annotations

import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from tests.support.host.tools import require

RECIPIENT, PASSPHRASE = "backup@example.org", "pass phrase"


def gpg(home: Path, *arguments: str, content: bytes = b"") -> bytes:
    command = ["gpg", "--homedir", str(home), "--batch", "--pinentry-mode", "loopback", "--passphrase", PASSPHRASE]
    return subprocess.run([*command, *arguments], input=content, check=True, capture_output=True).stdout


@contextmanager
def keyring(home: Path, created: str = "", lifetime: str = "never") -> Iterator[Path]:
    """Create one key, which has a pass phrase."""
    require("gpg")
    # Without this, the agent spends seconds calibrating its passphrase hashing.
    (home / "gpg-agent.conf").write_text("s2k-count 65536\n")
    clock = ["--faked-system-time", f"{created}!"] if created else []
    gpg(home, *clock, "--quick-generate-key", RECIPIENT, "future-default", "default", lifetime)
    try:
        yield home
    finally:
        subprocess.run(["gpgconf", "--homedir", home, "--kill", "all"], check=True)


def secret_key(home: Path) -> dict[str, str]:
    """Return the variables that give an archive this key."""
    return {
        "WALG_PGP_KEY": gpg(home, "--armor", "--export-secret-keys").decode(),
        "WALG_PGP_KEY_PASSPHRASE": PASSPHRASE,
    }


def encrypt_like_walg(home: Path, content: bytes) -> bytes:
    """Put the bytes unchanged into a literal packet that is marked as text, has no name and the time 0."""
    body, packet, at = b"t\0" + bytes(4) + content, bytearray([0xC0 | 11]), 0
    while len(body) - at > 1 << 13:
        packet += bytes([224 + 13]) + body[at : at + (1 << 13)]
        at += 1 << 13
    packet += _length(len(body) - at) + body[at:]
    return gpg(home, "--no-literal", "--compress-algo", "none", "-r", RECIPIENT, "--encrypt", content=bytes(packet))


def _length(count: int) -> bytes:
    return bytes([count]) if count < 192 else (count - 192 + (192 << 8)).to_bytes(2)
