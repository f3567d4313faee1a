"""A proxy that injects scripted faults in front of a real object store.

The store may be SeaweedFS or Azurite (``object_stores``), which check each request's signature, or moto, which supports
roles and temporary keys. Requests are forwarded unchanged, so their signatures stay valid::

    with scripted_store(address) as store:
        store.meet(SLOW_DOWN, when=method("PUT"), times=3)
        archive = open_archive(store.in_front_of(variables))
"""

from __future__ import annotations

import http.client
import re
import socket
import struct
import threading
import time
import urllib.parse
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

HOST = "127.0.0.1"
PIECE = 1 << 16
STORE_SECONDS = 120
_CREDENTIAL = re.compile(r"Credential=([^/]+)/\d+/([^/]+)/")


@dataclass(frozen=True)
class Call:
    """A request. ``path`` and ``query`` are decoded; names of headers are in lower case."""

    method: str
    path: str
    query: Mapping[str, str] = field(default_factory=dict)
    headers: Mapping[str, str] = field(default_factory=dict, repr=False)

    @property
    def access_key(self) -> str:
        """The key that signed the request, or "" if it is unsigned."""
        return self._signed(1)

    @property
    def region(self) -> str:
        """The region that it was signed for."""
        return self._signed(2)

    def _signed(self, group: int) -> str:
        found = _CREDENTIAL.search(self.headers.get("authorization", ""))
        return found[group] if found else ""

    @property
    def identity(self) -> object:
        """A value that is equal for a request and its retry, even in another upload."""
        upload = self.query.keys() - {"partNumber"}
        return self.method, self.path, self.query.get("partNumber"), *sorted(upload), self.headers.get("range")

    @property
    def has_checksum(self) -> bool:
        """True if a bucket with Object Lock would accept this upload."""
        return "content-md5" in self.headers or any(name.startswith("x-amz-checksum-") for name in self.headers)


@dataclass(frozen=True)
class Fault:
    """A fault for one request.

    * ``status`` replaces the store's status. ``code`` adds an S3 or Azure error document. Otherwise ``text`` is the
      body.
    * ``carried_out``: the store executes the request, and only its response is lost.
    * ``delay``: seconds before the request is forwarded.
    * ``rate``: bytes per second, in both directions.
    * ``cut``: the connection ends after this many bytes of the body. With -1 it is reset before any response.
    """

    status: int = 0
    code: str = ""
    text: str = ""
    headers: Mapping[str, str] = field(default_factory=dict)
    carried_out: bool = False
    delay: float = 0
    rate: int = 0
    cut: int | None = None

    @property
    def body(self) -> bytes:
        if not self.code:
            return self.text.encode()
        text = f"<Error><Code>{self.code}</Code><Message>{self.text or self.code}</Message></Error>"
        return f'<?xml version="1.0" encoding="UTF-8"?>\n{text}'.encode()


SLOW_DOWN = Fault(503, "SlowDown", "Please reduce your request rate.")
NO_BACKEND = Fault(404, text="404 page not found\n")
"""The response of an ingress while no pod of the store is ready."""
NO_BUCKET = Fault(404, "NoSuchBucket", "The specified bucket does not exist")
NO_KEY = Fault(404, "NoSuchKey", "The specified key does not exist.")
CONFLICT = Fault(409, "ConditionalRequestConflict", "Please retry your request.")
RESET = Fault(cut=-1)
LOST_ANSWER = Fault(504, text="upstream request timeout", carried_out=True)
NEEDS_CHECKSUM = Fault(
    400, "InvalidRequest", "Content-MD5 OR x-amz-checksum- HTTP header is required for Put Object requests"
)


def moved(region: str) -> Fault:
    """The bucket is in another region."""
    text = "The bucket you are attempting to access must be addressed using the specified endpoint."
    return Fault(301, "PermanentRedirect", text, {"x-amz-bucket-region": region})


def method(*names: str) -> Callable[[Call], bool]:
    return lambda call: call.method in names


def lacks_checksum(call: Call) -> bool:
    """An upload of an object or a part that a bucket with Object Lock refuses."""
    return call.method == "PUT" and not call.has_checksum


@dataclass
class Rule:
    """A fault and its condition. ``met`` counts the requests that it has affected."""

    fault: Fault
    when: Callable[[Call], bool]
    times: float
    met: int = 0


class ScriptedStore:
    """The proxy. ``calls`` lists all requests, oldest first. The first matching rule applies."""

    def __init__(self, store: str) -> None:
        self.store = urllib.parse.urlsplit(store)
        self.address = ""
        self.calls: list[Call] = []
        self._rules: list[Rule] = []
        self._each_once: Sequence[Fault] = ()
        self._seen: set[object] = set()
        self._lock = threading.Lock()

    def in_front_of(self, variables: Mapping[str, str]) -> dict[str, str]:
        """The variables of an archive in the store, so that it is reached through this proxy."""
        behind = f"{self.store.scheme}://{self.store.netloc}"
        return {name: value.replace(behind, self.address) for name, value in variables.items()}

    def meet(self, fault: Fault, when: Callable[[Call], bool] = lambda _: True, times: float = float("inf")) -> Rule:
        """Apply this fault to the next ``times`` matching requests."""
        rule = Rule(fault, when, times)
        with self._lock:
            self._rules.append(rule)
        return rule

    def fail_each_once(self, *faults: Fault) -> None:
        """Fail the first attempt of each later request, cycling through these faults."""
        with self._lock:
            self._each_once = faults
            self._seen.clear()

    def recover(self) -> None:
        """Forget all faults."""
        with self._lock:
            self._rules.clear()
            self._each_once = ()

    @contextmanager
    def meeting(self, fault: Fault, when: Callable[[Call], bool] = lambda _: True) -> Iterator[Rule]:
        """Apply this fault to all matching requests until the end of the block."""
        rule = self.meet(fault, when)
        try:
            yield rule
        finally:
            with self._lock, suppress(ValueError):
                self._rules.remove(rule)

    def fault_of(self, call: Call) -> Fault:
        """Return the fault for this request. By default it has no effect."""
        with self._lock:
            self.calls.append(call)
            for rule in self._rules:
                if rule.met < rule.times and rule.when(call):
                    rule.met += 1
                    return rule.fault
            if self._each_once and call.identity not in self._seen:
                self._seen.add(call.identity)
                return self._each_once[len(self._seen) % len(self._each_once)]
        return Fault()


@contextmanager
def scripted_store(store: str) -> Iterator[ScriptedStore]:
    """Run a proxy for the store at this address, such as ``http://127.0.0.1:8333``."""
    script = ScriptedStore(store)

    class Handler(_Handler):
        scripted = script

    class Server(ThreadingHTTPServer):
        daemon_threads = True
        request_queue_size = 128

        def handle_error(self, request: object, client_address: object) -> None:
            """Ignore clients that disconnect, which some tests do on purpose."""

    with Server((HOST, 0), Handler) as server:
        script.address = f"http://{HOST}:{server.server_port}"
        thread = threading.Thread(target=server.serve_forever, args=(0.05,))
        thread.start()
        try:
            yield script
        finally:
            server.shutdown()
            thread.join()


class _Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    scripted: ScriptedStore

    def log_message(self, *_: object) -> None:
        """Suppress the request log."""

    def _handle(self) -> None:
        url = urllib.parse.urlsplit(self.path)
        query = dict(urllib.parse.parse_qsl(url.query, keep_blank_values=True))
        headers = {name.lower(): value for name, value in self.headers.items()}
        call = Call(self.command, urllib.parse.unquote(url.path), query, headers)
        fault = self.scripted.fault_of(call)
        time.sleep(fault.delay)
        if fault.cut == -1:
            self._reset()
            return
        content = b"".join(_slowly(self._content(), fault.rate))
        if fault.status and not fault.carried_out:
            self._refuse(fault)
            return
        store = http.client.HTTPConnection(self.scripted.store.netloc, timeout=STORE_SECONDS)
        try:
            store.putrequest(self.command, self.path, skip_host=True, skip_accept_encoding=True)
            for name, value in self.headers.items():
                if name.lower() != "connection":
                    store.putheader(name, value)
            store.endheaders(content)
            answer = store.getresponse()
            if fault.status:
                answer.read()
                self._refuse(fault)
            else:
                self._pass_back(answer, fault)
        finally:
            store.close()

    do_GET = do_HEAD = do_PUT = do_POST = do_DELETE = _handle  # noqa: N815  # The library finds methods by these names.

    def _content(self) -> Iterator[bytes]:
        left = int(self.headers.get("Content-Length") or 0)
        while left and (piece := self.rfile.read(min(left, PIECE))):
            left -= len(piece)
            yield piece

    def _refuse(self, fault: Fault) -> None:
        self.send_response(fault.status)
        for name, value in fault.headers.items():
            self.send_header(name, value)
        self.send_header("Content-Type", "application/xml" if fault.code else "text/plain")
        self.send_header("Content-Length", str(len(fault.body)))
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(fault.body)

    def _pass_back(self, answer: http.client.HTTPResponse, fault: Fault) -> None:
        self.send_response_only(answer.status, answer.reason)
        chunked = answer.headers.get("Transfer-Encoding") is not None
        for name, value in answer.headers.items():
            if name.lower() not in ("connection", "transfer-encoding"):
                self.send_header(name, value)
        # Without a length, the end of the connection is the end of the content.
        if chunked:
            self.send_header("Connection", "close")
            self.close_connection = True
        self.end_headers()
        left = fault.cut
        for piece in _slowly(iter(lambda: answer.read(PIECE), b""), fault.rate):
            self.wfile.write(piece if left is None else piece[:left])
            if left is not None:
                left -= len(piece)
                if left <= 0:
                    self.close_connection = True
                    return

    def _reset(self) -> None:
        """Reset the connection, like a load balancer whose backend died."""
        self.close_connection = True
        self.connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        self.connection.close()


def _slowly(pieces: Iterator[bytes], rate: int) -> Iterator[bytes]:
    """At most ``rate`` bytes per second, 0 for no limit."""
    for piece in pieces:
        yield piece
        if rate:
            time.sleep(len(piece) / rate)
