"""The API server of a kubeconfig's ``cluster``: its address, the way to it, and the check of its certificate."""

from __future__ import annotations

import os
import ssl
import tempfile
from dataclasses import dataclass, field
from urllib.parse import unquote, urlsplit

from pgherd.errors import PgherdError
from pgherd.kube.kubeconfig import Entry
from pgherd.plain_http import Origin

_PROXY_PORTS = {"http": 80, "https": 443, "socks5": 1080, "socks5h": 1080}
_PROXY_FIX = "write http://HOST:PORT, https://HOST:PORT or socks5://HOST:PORT"


@dataclass(frozen=True)
class Proxy:
    """A proxy. ``url`` can have a password, so messages use ``str()``."""

    url: str = field(repr=False)
    host: str
    port: int

    @classmethod
    def of(cls, url: str) -> Proxy:
        """Parse a proxy's URL. Raises ValueError."""
        parts = urlsplit(url)
        if parts.scheme not in _PROXY_PORTS or not parts.hostname:
            raise ValueError
        return cls(url, parts.hostname, parts.port or _PROXY_PORTS[parts.scheme])

    @property
    def is_socks(self) -> bool:
        return urlsplit(self.url).scheme.startswith("socks")

    @property
    def login(self) -> tuple[str, str]:
        """The user and the password, which may be empty."""
        parts = urlsplit(self.url)
        return unquote(parts.username or ""), unquote(parts.password or "")

    def __str__(self) -> str:
        return f"the proxy {self.host}:{self.port}"


@dataclass(frozen=True)
class ApiServer:
    """``url`` has no final slash. ``authority`` is PEM, or empty for the system's CAs.

    ``name`` replaces the URL's host in the TLS handshake.
    """

    url: str
    authority: str = field(default="", repr=False)
    name: str = ""
    is_verified: bool = True
    proxy: Proxy | None = None
    compresses: bool = True

    @property
    def has_tls(self) -> bool:
        return Origin.of(self.url).has_tls

    @property
    def gets_credentials(self) -> bool:
        """True with TLS, as for kubectl. Also true for a loopback address without a proxy, where localkube listens."""
        return self.has_tls or (self.proxy is None and Origin.of(self.url).is_private)

    def tls(self, certificate: bytes = b"") -> ssl.SSLContext:
        """Build the TLS context. ``certificate`` is the client's, with its key. Raises SSLError if it is invalid."""
        tls = ssl.create_default_context(cadata=self.authority or None)
        # Certificates of many distributions lack the key identifiers that Python 3.13 demands; client-go never did.
        tls.verify_flags &= ~ssl.VERIFY_X509_STRICT
        if not self.is_verified:
            tls.check_hostname = False
            tls.verify_mode = ssl.CERT_NONE
        if certificate:
            load_certificate(tls, certificate)
        return tls


def load_certificate(tls: ssl.SSLContext, certificate: bytes) -> None:
    """Give a context a client's certificate and key, both as PEM. Raises SSLError."""
    with tempfile.NamedTemporaryFile() as file:  # only its owner may read it
        file.write(certificate)
        file.flush()
        tls.load_cert_chain(file.name)


def api_server_of(cluster: Entry) -> ApiServer:
    """Parse a ``cluster`` entry. Raises :class:`PgherdError`."""
    url = _url(cluster)
    return ApiServer(
        url,
        authority=_authority(cluster) if Origin.of(url).has_tls else "",
        name=cluster.text("tls-server-name"),
        is_verified=not cluster.flag("insecure-skip-tls-verify"),
        proxy=_own_proxy(cluster) if cluster.has("proxy-url") else _proxy_of_environment(url),
        compresses=not cluster.flag("disable-compression"),
    )


def _url(cluster: Entry) -> str:
    url = cluster.text("server").strip()
    try:
        Origin.of(url)
    except ValueError as error:
        raise cluster.error("server", str(error), "write https://HOST:PORT") from None
    if "@" in urlsplit(url).netloc:
        raise cluster.error("server", "the URL has a user", "move it to user.username and user.password")
    scheme, _, rest = url.partition(":")
    return f"{scheme.lower()}:{rest.rstrip('/')}"


def _authority(cluster: Entry) -> str:
    content = cluster.content("certificate-authority")
    authority = content.decode("ascii", "ignore")  # the comments of a bundle need not be ASCII
    if cluster.has("certificate-authority") or cluster.has("certificate-authority-data"):
        try:
            ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT).load_verify_locations(cadata=authority)
        except (ssl.SSLError, ValueError):
            key = "certificate-authority-data" if cluster.has("certificate-authority-data") else "certificate-authority"
            raise cluster.error(key, "has no certificate", "give the CA's certificate as PEM") from None
    return authority


def _own_proxy(cluster: Entry) -> Proxy:
    try:
        return Proxy.of(cluster.text("proxy-url"))
    except ValueError:
        raise cluster.error("proxy-url", "is no proxy's URL", _PROXY_FIX) from None


def _proxy_of_environment(url: str) -> Proxy | None:
    variable = f"{urlsplit(url).scheme}_proxy"
    if not any(value for name, value in os.environ.items() if name.lower() == variable):
        return None
    from pgarchive.system.network import proxy_for  # it imports urllib.request, which few commands need

    if not (proxy := proxy_for(url)):
        return None
    try:
        return Proxy.of(proxy if "://" in proxy else f"http://{proxy}")
    except ValueError:
        raise PgherdError(f"{variable.upper()} is no proxy's URL. To fix: {_PROXY_FIX}") from None
