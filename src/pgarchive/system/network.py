"""Rules for proxies and CAs as kubectl and other Go programs apply them. Platforms are set up for those rules.

The operator, the pods and the archive share this module.
"""

from __future__ import annotations

import ipaddress
import ssl
from urllib.parse import urlsplit
from urllib.request import (
    BaseHandler,
    HTTPSHandler,
    OpenerDirector,
    ProxyHandler,
    build_opener,
    getproxies,
    proxy_bypass,
)


def trust(context: ssl.SSLContext | None = None) -> ssl.SSLContext:
    """Let a context, by default the system's, accept CAs without key identifiers or ``keyUsage``.

    Python 3.13 refuses those. Signatures, dates and host names are still verified.
    """
    context = context or ssl.create_default_context()
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    return context


def proxy_for(url: str) -> str | None:
    """Return the proxy that the environment sets for a URL. Loopback addresses never get one."""
    parts, proxies = urlsplit(url), getproxies()
    host, port = parts.hostname or "", parts.port or (443 if parts.scheme == "https" else 80)
    exceptions = ["localhost", "127.0.0.0/8", "::1", *proxies.get("no", "").lower().split(",")]
    if proxy_bypass(f"{host}:{port}") or any(_covers(entry.strip(), host) for entry in exceptions):
        return None
    return proxies.get(parts.scheme)


def opener(url: str, *handlers: BaseHandler, context: ssl.SSLContext | None = None) -> OpenerDirector:
    """Return an opener for ``url`` with both rules."""
    proxies = ProxyHandler(None if proxy_for(url) else {})
    return build_opener(proxies, HTTPSHandler(context=trust(context)), *handlers)


def _covers(entry: str, host: str) -> bool:
    """Match the entries of ``NO_PROXY`` that Python does not know: address ranges and wildcards."""
    try:
        return ipaddress.ip_address(host) in ipaddress.ip_network(entry, strict=False)
    except ValueError:
        return entry in ("*", host) or (entry.startswith("*.") and host.endswith(entry[1:]))
