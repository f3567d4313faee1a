"""Streaming OpenPGP encryption with ``gpg``.

The key is kept in a private temporary directory, which is removed when the process exits.

An expired key still encrypts. It protects the data as well as before, whereas a refusal would stop archiving and fill
the volumes. A revoked key is refused.
"""

from __future__ import annotations

import itertools
import math
import os
import subprocess
import tempfile
import threading
import weakref
from collections.abc import Iterable, Iterator, Sequence
from datetime import UTC, datetime, timedelta
from functools import cached_property
from pathlib import Path

from pgarchive.codec.openpgp_packets import literal_content
from pgarchive.errors import ConfigurationError, Damaged
from pgarchive.store import CHUNK

_QUIET = ("--batch", "--quiet", "--no-tty", "--pinentry-mode", "loopback")
MARGIN = timedelta(minutes=1)
"""Time before a key's expiry from which gpg gets an earlier clock."""


class OpenPgp:
    """Encrypts to the public half of ``key``, an armoured text, and decrypts with its secret half.

    Without ``key`` it is the one called ``identity`` in the user's own keyring.
    """

    def __init__(self, key: str, identity: str, passphrase: str) -> None:
        self._passphrase = passphrase
        self._gpg: tuple[str, ...] = ("gpg", *_QUIET)
        self._recipients: Sequence[str] = (identity,)
        if key:
            home = tempfile.TemporaryDirectory(prefix="pgarchive-")
            self._gpg = (*self._gpg, "--homedir", home.name)
            # The agent would spend seconds on protecting the copy with the pass phrase, which this process has anyway.
            Path(home.name, "gpg-agent.conf").write_text("s2k-count 65536\n")
            # gpg leaves an agent behind, which would outlive its directory for a while.
            weakref.finalize(self, _remove, home)
            # The key may be on one line, with escaped newlines.
            self._run("--import", content=key.replace("\\n", "\n").encode())
            self._recipients = self._keys()

    def _run(self, *arguments: str, content: bytes = b"") -> str:
        try:
            answer = subprocess.run([*self._gpg, *arguments], input=content, capture_output=True, check=False)
        except FileNotFoundError:
            raise ConfigurationError("WALG_PGP_KEY", "needs the program gpg", "install gnupg") from None
        if answer.returncode:
            problem = f"cannot be read by gpg ({answer.stderr.decode(errors='replace').strip()})"
            raise ConfigurationError("WALG_PGP_KEY", problem, "give an armoured key")
        return answer.stdout.decode()

    def _keys(self) -> Sequence[str]:
        """The fingerprints of all primary keys."""
        lines = [line.split(":") for line in self._run("--with-colons", "--list-keys").splitlines()]
        return [after[9] for line, after in itertools.pairwise(lines) if line[0] == "pub" and after[0] == "fpr"]

    @cached_property
    def _listing(self) -> Sequence[Sequence[str]]:
        """The fields of the recipients' keys, each followed by those of its subkeys."""
        lines = (line.split(":") for line in self._run("--with-colons", "--list-keys", *self._recipients).splitlines())
        return [line for line in lines if line[0] in ("pub", "sub")]

    @cached_property
    def _key_ids(self) -> Sequence[str]:
        return [line[4] for line in self._listing]

    @cached_property
    def expires(self) -> datetime | None:
        """The time at which a recipient's primary key, or its last key for encryption, expires."""
        ends: list[float] = []
        limit = math.inf
        for kind, validity, *fields in self._listing:
            end, capabilities = float(fields[4] or math.inf), fields[9]
            if kind == "pub":
                limit = end
                ends.append(0)
            if "e" in capabilities and validity != "r":
                ends[-1] = max(ends[-1], min(end, limit))
        first = min(ends, default=0)
        return datetime.fromtimestamp(first, UTC) if 0 < first < math.inf else None

    @property
    def fingerprint(self) -> str:
        return f"pgp:{self._key_ids[0]}"

    @cached_property
    def can_decrypt(self) -> bool:
        secret = self._run("--with-colons", "--list-secret-keys")
        return any(key in secret for key in self._key_ids)

    def has_encrypted(self, head: bytes) -> bool:
        """A message begins with the IDs of its recipients, so this needs no secret key."""
        return any(bytes.fromhex(key) in head for key in self._key_ids)

    def encrypt(self, content: Iterable[bytes]) -> Iterator[bytes]:
        recipients = [word for key in self._recipients for word in ("--recipient", key)]
        # The content is compressed already.
        options = ["--trust-model", "always", "--compress-algo", "none"]
        if self.expires and datetime.now(UTC) > (valid := self.expires - MARGIN):
            clock = f"{valid.timestamp():.0f}!"
            options += ["--faked-system-time", clock, "--ignore-time-conflict", "--ignore-valid-from"]
        return self._stream("END_ENCRYPTION", [*options, *recipients, "--encrypt"], content)

    def decrypt(self, content: Iterable[bytes]) -> Iterator[bytes]:
        return literal_content(self._stream("DECRYPTION_OKAY", ["--output", "-", "--unwrap", "--decrypt"], content))

    def _stream(self, success: str, arguments: Sequence[str], content: Iterable[bytes]) -> Iterator[bytes]:
        """Pipe content through gpg and require the status ``success``. gpg also exits with 0 for an empty message."""
        reading, writing = os.pipe()
        os.write(writing, self._passphrase.encode() + b"\n")
        os.close(writing)
        command = [*self._gpg, "--passphrase-fd", str(reading), "--status-fd", "2", *arguments]
        with tempfile.TemporaryFile() as complaints:
            try:
                process = subprocess.Popen(
                    command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=complaints, pass_fds=[reading]
                )
            finally:
                os.close(reading)
            assert process.stdout is not None
            feeder = _Feeder(process, content)
            try:
                while piece := process.stdout.read(CHUNK):
                    yield piece
                process.wait()
            finally:
                process.kill()
                process.wait()
                feeder.join()
                process.stdout.close()
            if feeder.error is not None:
                raise feeder.error
            complaints.seek(0)
            lines = complaints.read().decode(errors="replace").splitlines()
            if any(line.startswith("[GNUPG:] INV_RECP") for line in lines):
                raise ConfigurationError("WALG_PGP_KEY", "is revoked, or has no key for encryption", "change the key")
            if process.returncode or f"[GNUPG:] {success}" not in lines:
                said = [line for line in lines if not line.startswith("[GNUPG:]")]
                raise Damaged("; ".join(said) or "gpg: the message is incomplete")


class _Feeder(threading.Thread):
    """Writes gpg's input while another thread reads its output."""

    def __init__(self, process: subprocess.Popen[bytes], content: Iterable[bytes]) -> None:
        super().__init__(daemon=True)
        self._process, self._content = process, content
        self.error: BaseException | None = None
        self.start()

    def run(self) -> None:
        assert self._process.stdin is not None
        try:
            with self._process.stdin as pipe:
                for piece in self._content:
                    pipe.write(piece)
        except BrokenPipeError:
            # gpg has exited and reports the reason itself.
            pass
        except BaseException as error:
            self.error = error
            self._process.kill()


def _remove(home: tempfile.TemporaryDirectory[str]) -> None:
    subprocess.run(["gpgconf", "--homedir", home.name, "--kill", "all"], capture_output=True, check=False)
    home.cleanup()
