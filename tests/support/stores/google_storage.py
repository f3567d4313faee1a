"""An in-memory Google Cloud Storage with the XML calls that obstore uses, and faults on demand.

Google publishes no server for this interface, and other emulators support only the JSON one. This server shows that our
calls are consistent. It proves nothing about the real service.
"""

from __future__ import annotations

import threading
import time
import urllib.parse
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from datetime import UTC, datetime
from email.utils import formatdate
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from xml.sax.saxutils import escape

BUCKET = "archives"
_XML = '<?xml version="1.0" encoding="UTF-8"?>'


@dataclass
class Faults:
    """Faults for the next requests."""

    errors: int = 0
    """Requests that are answered by 500."""
    delay: float = 0
    """Seconds before each answer."""
    cut: int = 0
    """Number of responses whose body and connection end early."""
    keeps: bool = False
    """Deletions are refused, as in a bucket that protects backups."""
    hides: bool = False
    """Without permission to list the bucket, a missing object is reported as forbidden."""


@dataclass
class Storage:
    """The stored ``objects`` by name, and the ``address`` for ``GCS_ENDPOINT``."""

    address: str = ""
    objects: dict[str, bytes] = field(default_factory=dict)
    uploads: dict[str, dict[int, bytes]] = field(default_factory=dict)
    faults: Faults = field(default_factory=Faults)
    lock: threading.RLock = field(default_factory=threading.RLock)

    def variables(self, path: str) -> dict[str, str]:
        return {"WALG_GS_PREFIX": f"gs://{BUCKET}/{path}", "GCS_ENDPOINT": self.address}


@contextmanager
def google_storage() -> Iterator[Storage]:
    storage = Storage()
    with ThreadingHTTPServer(("127.0.0.1", 0), _handler(storage)) as server:
        storage.address = f"http://127.0.0.1:{server.server_port}"
        thread = threading.Thread(target=server.serve_forever, args=(0.05,))
        thread.start()
        yield storage
        server.shutdown()
        thread.join()


def _handler(storage: Storage) -> type[BaseHTTPRequestHandler]:
    class Handler(_Handler):
        pass

    Handler.storage = storage
    return Handler


class _Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    storage: Storage

    def log_message(self, *_: object) -> None:
        """Suppress the request log."""

    def _request(self) -> tuple[str, dict[str, str], bytes]:
        """Return the object's name, the query and the content."""
        url = urllib.parse.urlsplit(self.path)
        name = urllib.parse.unquote(url.path).removeprefix(f"/{BUCKET}").removeprefix("/")
        query = dict(urllib.parse.parse_qsl(url.query, keep_blank_values=True))
        return name, query, self.rfile.read(int(self.headers.get("Content-Length") or 0))

    def _answer(self, status: int, content: bytes = b"", span: str = "") -> None:
        self.send_response(status)
        if span:
            self.send_header("Content-Range", f"bytes {span}")
        self.send_header("Last-Modified", formatdate(usegmt=True))
        self.send_header("ETag", '"1"')
        self.send_header("Content-Length", str(len(content)))
        self.end_headers()
        if self.command != "HEAD":
            if content and self.storage.faults.cut:
                self.storage.faults.cut -= 1
                content, self.close_connection = content[: len(content) // 2], True
            self.wfile.write(content)

    def _fails(self) -> bool:
        faults = self.storage.faults
        time.sleep(faults.delay)
        with self.storage.lock:
            if faults.errors:
                faults.errors -= 1
                self._answer(500, b"<Error><Code>InternalError</Code></Error>")
                return True
        return False

    def do_PUT(self) -> None:
        name, query, content = self._request()
        if self._fails():
            return
        with self.storage.lock:
            if "partNumber" in query:
                self.storage.uploads[query["uploadId"]][int(query["partNumber"])] = content
            elif self.headers.get("x-goog-if-generation-match") == "0" and name in self.storage.objects:
                self._answer(412)
                return
            else:
                self.storage.objects[name] = content
        self._answer(200)

    def do_POST(self) -> None:
        name, query, _ = self._request()
        if self._fails():
            return
        with self.storage.lock:
            if "uploads" in query:
                number = str(len(self.storage.uploads) + 1)
                self.storage.uploads[number] = {}
                text = f"<Bucket>{BUCKET}</Bucket><Key>{escape(name)}</Key><UploadId>{number}</UploadId>"
                self._answer(200, f"{_XML}<R>{text}</R>".replace("R>", "InitiateMultipartUploadResult>").encode())
                return
            parts = self.storage.uploads.pop(query["uploadId"])
            self.storage.objects[name] = b"".join(parts[number] for number in sorted(parts))
        text = f"<Location>x</Location><Bucket>{BUCKET}</Bucket><Key>{escape(name)}</Key><ETag>1</ETag>"
        self._answer(200, f"{_XML}<R>{text}</R>".replace("R>", "CompleteMultipartUploadResult>").encode())

    def do_DELETE(self) -> None:
        name, query, _ = self._request()
        if self.storage.faults.keeps:
            self._answer(403)
        elif not self._fails():
            with self.storage.lock:
                there = self.storage.uploads.pop(query.get("uploadId", ""), self.storage.objects.pop(name, None))
            if there is None:
                self._answer(404, f"{_XML}<Error><Code>NoSuchKey</Code></Error>".encode())
            else:
                self._answer(204)

    def do_HEAD(self) -> None:
        self.do_GET()

    def do_GET(self) -> None:
        name, query, _ = self._request()
        if self._fails():
            return
        if not name:
            self._answer(200, self._list(query))
            return
        content = self.storage.objects.get(name)
        if content is None:
            hides = self.storage.faults.hides
            code = "AccessDenied" if hides else "NoSuchKey"
            self._answer(403 if hides else 404, f"{_XML}<Error><Code>{code}</Code></Error>".encode())
            return
        size, start, end = len(content), 0, len(content)
        if span := self.headers.get("Range"):
            first, _, last = span.removeprefix("bytes=").partition("-")
            start, end = int(first), min(int(last) + 1, size) if last else size
        self._answer(206 if span else 200, content[start:end], f"{start}-{end - 1}/{size}" if span else "")

    def _list(self, query: dict[str, str]) -> bytes:
        prefix, delimiter = query.get("prefix", ""), query.get("delimiter", "")
        objects, folders, now = [], set(), f"{datetime.now(UTC):%Y-%m-%dT%H:%M:%S.000Z}"
        for name in sorted(self.storage.objects):
            below = name.removeprefix(prefix)
            if not name.startswith(prefix) or name <= query.get("start-after", ""):
                continue
            if delimiter and delimiter in below:
                folders.add(prefix + below.partition(delimiter)[0] + delimiter)
            else:
                size = len(self.storage.objects[name])
                details = f"<LastModified>{now}</LastModified><Size>{size}</Size><ETag>1</ETag>"
                objects.append(f"<Contents><Key>{escape(name)}</Key>{details}</Contents>")
        groups = (f"<CommonPrefixes><Prefix>{escape(folder)}</Prefix></CommonPrefixes>" for folder in sorted(folders))
        return f"{_XML}<ListBucketResult>{''.join(objects)}{''.join(groups)}</ListBucketResult>".encode()
