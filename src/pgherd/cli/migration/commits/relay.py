"""Passes on one connection of a tool. It adds probes, and pairs each of PostgreSQL's answers with its request.

Invariants: the tool sees no answer to a probe. A probe travels with its statement, so it costs no round trip. It is
never put between the statements of a simple query, where a misread quote would make it a part of the tool's data.
"""

from __future__ import annotations

from collections import deque
from dataclasses import dataclass, field

from pgherd.cli.migration.commits import probe
from pgherd.cli.migration.commits.commands import NOTHING, UNREAD, Command, command_of, commands_in, is_unterminated
from pgherd.cli.migration.commits.ledger import Ledger, ToolSession
from pgherd.cli.migration.commits.messages import Piece, Splitter, message
from pgjobs.migration import PROBE

QUERY, FUNCTION_CALL, PARSE, BIND, DESCRIBE, EXECUTE, CLOSE, SYNC = "QFPBDECS"
"""Kinds of requests."""
COLUMNS, ROW, COMPLETE, SUSPENDED, FUNCTION_RESULT, ERROR, READY, NOTICE, NOTIFICATION, PARAMETER = "TDCsVEZNAS"
"""Kinds of answers."""
_LAST_ANSWERS = {PARSE: "1", BIND: "2", CLOSE: "3", DESCRIBE: "Tn", EXECUTE: "CIs"}
_LAST_ANSWERS |= dict.fromkeys((QUERY, FUNCTION_CALL, SYNC), READY)

_NAME = PROBE.encode() + b"\0"
_CLOSE_PROBE = ((CLOSE, b"P" + _NAME), (CLOSE, b"S" + _NAME))
_EXTENDED_PROBE = (
    *_CLOSE_PROBE,  # an error may have left the last one open
    (PARSE, _NAME + probe.QUERY + bytes(3)),
    (BIND, _NAME + _NAME + bytes(6)),
    (EXECUTE, _NAME + bytes(4)),
    *_CLOSE_PROBE,
)
_ENCRYPTION_REQUESTS = (80877103, 80877104)
_CANCELLED = b"C57014"
_TERMINATED = b"C57P01"
_AMBIGUOUS_ENCODINGS = (b"SJIS", b"SHIFT_JIS_2004", b"BIG5", b"GBK", b"UHC", b"GB18030", b"JOHAB")
"""In these, a byte of a character can look like a backslash."""


@dataclass
class Request:
    """A message that awaits its last answer. ``commands`` are its statements that have not completed."""

    kind: str
    commands: deque[Command] = field(default_factory=deque)
    has_probe: bool = False
    """True if a probe is appended to this simple query, and has not completed."""
    is_probe: bool = False
    """True while the answers belong to a probe."""
    defines: bytes = b""
    """Key of the prepared statement or portal that it creates."""

    def next_command(self) -> Command:
        return self.commands.popleft() if self.commands else UNREAD


class Relay:
    """Rewrites both directions of a connection. Unless it ``can_probe``, every query counts as a change."""

    def __init__(self, ledger: Ledger, *, can_probe: bool) -> None:
        self._ledger = ledger
        self._can_probe = can_probe
        self._session = ToolSession(ledger)
        self._greeting = b""
        self._client: Splitter | None = None
        self._server = Splitter()
        self._requests = deque([Request(SYNC)])
        """The login ends with the same answer as a Sync."""
        self._defined: dict[bytes, Command] = {}
        """Prepared statements and portals. As in the protocol, a key is S or P and the name."""
        self._parameters: dict[bytes, bytes] = {}
        self._probe_rows: list[str] = []
        self._withheld = b""
        self._is_encrypted = self._is_skipping = False
        self._is_following = True

    def sent(self, data: bytes) -> bytes:
        """Return the bytes for the server. Raises Repetition."""
        if self._client is None:
            data = self._greeting = self._greeting + data
            if len(data) < 8:
                return b""
            self._client = Splitter(unread=int.from_bytes(data[:4]))
            if int.from_bytes(data[4:8]) in _ENCRYPTION_REQUESTS:
                self._is_encrypted = True
                self._stop_following("encrypts its connection")
        return data if self._is_encrypted else b"".join(map(self._request, self._client.add(data)))

    def received(self, data: bytes) -> bytes:
        """Return the bytes for the tool."""
        return data if self._is_encrypted else b"".join(map(self._answer, self._server.add(data)))

    def close(self) -> None:
        """Account for the requests that have no answer."""
        if self._session.is_open:
            self._session.ended([command for request in self._requests for command in request.commands])

    def _stop_following(self, reason: str) -> None:
        self._is_following = False
        self._ledger.lasting_danger = f"the tool {reason}, so pgherd cannot see what it has committed"

    def _request(self, piece: Piece) -> bytes:
        self._is_skipping &= piece.kind != SYNC
        if piece.kind not in _LAST_ANSWERS or self._is_skipping or not self._is_following:
            return piece.raw
        request = self._read(piece)
        for command in request.commands:
            self._ledger.admit(command)
        self._requests.append(request)
        last = request.commands[-1] if request.commands else NOTHING
        if request.kind == EXECUTE and last.is_copy:
            # PostgreSQL ignores a Sync during COPY, unless that has failed before. No answer shows which it was.
            self._stop_following("uses COPY in the extended protocol")
        if not (self._can_probe and piece.is_whole and self._session.needs_probe(last)):
            return piece.raw
        if request.kind == QUERY:
            if is_unterminated(piece.body[:-1].decode(errors="replace")):
                return piece.raw  # The syntax error would quote the probe.
            request.has_probe = True
            return message(QUERY, piece.body[:-1] + b"\n; " + probe.QUERY + b"\0")
        self._requests.extend(Request(kind, is_probe=True) for kind, _ in _EXTENDED_PROBE)
        return piece.raw + b"".join(message(kind, body) for kind, body in _EXTENDED_PROBE)

    def _read(self, piece: Piece) -> Request:
        request = Request(piece.kind)
        first, second = piece.strings(2)
        if piece.kind == QUERY and piece.is_whole and self._is_readable(first):
            request.commands += commands_in(first.decode(errors="replace"))
        elif piece.kind in (QUERY, FUNCTION_CALL):
            request.commands.append(UNREAD)
        elif piece.kind == PARSE:
            request.defines = b"S" + first
            self._defined[request.defines] = command_of(second.decode(errors="replace")) if piece.is_whole else UNREAD
        elif piece.kind == BIND:
            request.defines = b"P" + first
            self._defined[request.defines] = self._defined.get(b"S" + second, UNREAD)
        elif piece.kind == EXECUTE:
            request.commands.append(self._defined.get(b"P" + first, UNREAD))
        elif piece.kind == CLOSE:
            self._defined.pop(first, None)
        return request

    def _is_readable(self, query: bytes) -> bool:
        """True if the ends of its strings are certain."""
        is_conforming = self._parameters.get(b"standard_conforming_strings") == b"on"
        is_ambiguous = self._parameters.get(b"client_encoding") in _AMBIGUOUS_ENCODINGS
        return b"\\" not in query or (is_conforming and not is_ambiguous)

    def _answer(self, piece: Piece) -> bytes:
        if piece.kind == PARAMETER:
            name, value = piece.strings(2)
            self._parameters[name] = value
        elif piece.kind == ERROR:
            self._fail(piece.body.split(b"\0"))
        if piece.kind in ("", PARAMETER, ERROR, NOTICE, NOTIFICATION) or not self._requests:
            return piece.raw
        request = self._requests[0]
        if piece.kind in _LAST_ANSWERS[request.kind]:
            self._requests.popleft()
        if request.has_probe and piece.kind == COLUMNS and piece.body.startswith(_NAME, 2):
            request.is_probe = True
        return self._answer_to_probe(request, piece) if request.is_probe else self._answer_to_tool(request, piece)

    def _answer_to_probe(self, request: Request, piece: Piece) -> bytes:
        if piece.kind == ROW:
            self._probe_rows.append(piece.body[6:].decode(errors="replace"))
        if piece.kind != COMPLETE:
            return b""
        self._session.probed(probe.writes_in(self._probe_rows))
        self._probe_rows.clear()
        request.has_probe = request.is_probe = False
        return self._release()

    def _answer_to_tool(self, request: Request, piece: Piece) -> bytes:
        if piece.kind in (COMPLETE, SUSPENDED, FUNCTION_RESULT):
            tag = piece.body[:-1].decode(errors="replace") if piece.kind == COMPLETE else ""
            command = request.next_command()
            self._session.completed(command, tag)
            if command is UNREAD:
                request.commands.append(UNREAD)  # more may follow
        elif piece.kind == READY:
            self._session.ready(is_in_block=piece.body != b"I")
        released = self._release()
        if piece.kind == COMPLETE and request.has_probe and not request.commands:
            # PostgreSQL confirms the last statement only after the commit. That is now the probe.
            self._withheld = piece.raw
            return released
        return released + piece.raw

    def _release(self) -> bytes:
        withheld = self._withheld
        self._withheld = b""
        return withheld

    def _fail(self, fields: list[bytes]) -> None:
        self._ledger.is_stopped |= _CANCELLED in fields or _TERMINATED in fields
        self._withheld = b""
        self._probe_rows.clear()
        request = self._requests[0] if self._requests else Request(SYNC)
        if b"VERROR" not in fields:
            self._session.ended(list(request.commands)[:1])
        elif request.commands:
            self._session.failed(request.commands[0])
        elif request.kind in (QUERY, SYNC) and not request.has_probe:
            self._session.failed_late()
        else:
            self._session.failed(NOTHING)
        request.commands.clear()
        request.has_probe = request.is_probe = False
        if _LAST_ANSWERS[request.kind] != READY:
            self._skip_to_sync()

    def _skip_to_sync(self) -> None:
        """Forget the requests that PostgreSQL discards after an error in the extended protocol."""
        while self._requests and self._requests[0].kind != SYNC:
            self._defined.pop(self._requests.popleft().defines, None)
        self._is_skipping = not self._requests
