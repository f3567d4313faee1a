"""A real etcd for tests. ``PGHERD_TEST_ETCD`` names another program than the pinned one, such as a newer version."""

from __future__ import annotations

import base64
import contextlib
import os
import secrets
import shutil
import signal
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import urllib3

from localkube.node import etcd
from tests.support.host.addresses import free_port, own_address
from tests.support.host.polling import eventually
from tests.support.host.scratch import scratch_folder
from tests.support.host.system_processes import Process, signal_all
from tests.support.kube.kubeservers import GO
from tests.support.servers.postgresql_server import package_cache

USER = "patroni"


@dataclass
class Etcd:
    """One member. With TLS, ``folder`` has ca.crt, client.crt and client.key, which the server demands."""

    address: str
    port: int
    folder: Path
    process: Process
    tls: bool
    password: str = field(default="", repr=False)
    """The password of :data:`USER`. Empty if the server needs no login."""

    @property
    def host(self) -> str:
        return f"{self.address}:{self.port}"

    @property
    def url(self) -> str:
        return f"{'https' if self.tls else 'http'}://{self.host}"

    def start(self) -> None:
        """Start the server with the data that it had, and wait until it answers."""
        self.process.start()
        eventually(self._is_healthy, f"etcd is healthy (see {self.process.log})")

    def kill(self) -> None:
        self.process.kill()

    @contextlib.contextmanager
    def down(self) -> Iterator[None]:
        """Refuse connections for the duration of the block."""
        self.kill()
        try:
            yield
        finally:
            self.start()

    @contextlib.contextmanager
    def frozen(self) -> Iterator[None]:
        """Accept connections and answer nothing for the duration of the block."""
        assert self.process.running
        signal_all([self.process.running.pid], signal.SIGSTOP)
        try:
            yield
        finally:
            signal_all([self.process.running.pid], signal.SIGCONT)

    def keys(self, prefix: str = "/") -> dict[str, str]:
        """Return the keys of API version 3 that have this prefix, with their values."""
        end = prefix[:-1] + chr(ord(prefix[-1]) + 1)
        found = self.call("kv/range", key=_encoded(prefix), range_end=_encoded(end)).get("kvs", [])
        return {_decoded(one["key"]): _decoded(one.get("value", "")) for one in found}

    def put(self, key: str, value: str) -> None:
        self.call("kv/put", key=_encoded(key), value=_encoded(value))

    def call(self, method: str, **fields: Any) -> Any:
        """Call a method of API version 3, such as ``kv/put``."""
        if not self.password:
            return self._post(method, fields)
        token = self._post("auth/authenticate", {"name": USER, "password": self.password})["token"]
        return self._post(method, fields, Authorization=token)

    def require_login(self) -> None:
        """Create :data:`USER`, who may read and write all keys, and refuse anonymous clients."""
        password = secrets.token_urlsafe(12)
        everything = {"permType": "READWRITE", "key": _encoded("\0"), "range_end": _encoded("\0")}
        for name in ("root", USER):
            self.call("auth/user/add", name=name, password=password)
            self.call("auth/role/add", name=name)
            self.call("auth/user/grant", user=name, role=name)
        self.call("auth/role/grant", name=USER, perm=everything)
        self.call("auth/enable")
        self.password = password

    def _post(self, method: str, fields: dict[str, Any], **headers: str) -> Any:
        with self._pool() as pool:
            answer = pool.request("POST", f"{self.url}/v3/{method}", json=fields, headers=headers)
        assert answer.status == 200, answer.data
        return answer.json()

    def _is_healthy(self) -> bool:
        assert not self.process.ended(), self.process.log.read_text()[-2000:]
        with contextlib.suppress(urllib3.exceptions.HTTPError), self._pool() as pool:
            return pool.request("GET", f"{self.url}/health").status == 200
        return False

    def _pool(self) -> urllib3.PoolManager:
        files = {"ca_certs": "ca.crt", "cert_file": "client.crt", "key_file": "client.key"} if self.tls else {}
        return urllib3.PoolManager(timeout=60, retries=False, **{k: str(self.folder / v) for k, v in files.items()})


@contextlib.contextmanager
def etcd_server(
    address: str = "", *, tls: bool = False, login: bool = False, v2: bool = False, advertised: str = ""
) -> Iterator[Etcd]:
    """Run an etcd. Pods reach it if ``address`` is ``Platform.own_address``. ``v2`` adds API version 2.

    ``advertised`` is another address and port, to which the server sends its clients.
    """
    address = address or own_address()
    folder = scratch_folder("etcd-")
    folder.chmod(0o755)
    program = Path(os.environ.get("PGHERD_TEST_ETCD") or etcd.ensure_etcd(package_cache()))
    server = Etcd(address, free_port(address), folder, Process([], folder / "etcd.log", GO), tls)
    peer_url = f"http://{address}:{free_port(address)}"
    words = etcd.command(program, folder / "data", server.url, peer_url, advertised and f"http://{advertised}")
    words += ["--unsafe-no-fsync", "--bcrypt-cost=4", *(["--enable-v2"] if v2 else [])]
    if tls:
        _make_certificates(folder, address)
        words += [f"--cert-file={folder}/server.crt", f"--key-file={folder}/server.key"]
        words += [f"--trusted-ca-file={folder}/ca.crt", "--client-cert-auth"]
    server.process.command = words
    try:
        server.start()
        if login:
            server.require_login()
        yield server
    finally:
        server.process.stop(signal.SIGKILL)
        shutil.rmtree(folder, ignore_errors=True)


def _make_certificates(folder: Path, address: str) -> None:
    """etcd's gateway refuses a client certificate with a common name if logins are required, so they have none."""
    openssl = [
        "openssl",
        "req",
        "-x509",
        "-newkey",
        "ec",
        "-pkeyopt",
        "ec_paramgen_curve:P-256",
        "-nodes",
        "-days",
        "2",
    ]
    signed = ["-CA", "ca.crt", "-CAkey", "ca.key", "-addext", "basicConstraints=CA:FALSE"]
    certificates = {
        "ca": ["-subj", "/CN=authority", "-addext", "keyUsage=keyCertSign"],
        "server": ["-subj", "/O=server", "-addext", f"subjectAltName=IP:{address}", *signed],
        "client": ["-subj", "/O=client", *signed],
    }
    for name, options in certificates.items():
        files = ["-keyout", f"{name}.key", "-out", f"{name}.crt"]
        subprocess.run([*openssl, *options, *files], cwd=folder, check=True, capture_output=True)
        (folder / f"{name}.key").chmod(0o644)  # Patroni may run as another user.


def _encoded(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


def _decoded(text: str) -> str:
    return base64.b64decode(text).decode()
