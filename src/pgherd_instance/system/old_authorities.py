"""Lets Patroni's clients for Kubernetes, etcd and other members trust the CAs that kubectl trusts."""

from __future__ import annotations

from urllib3.util import ssl_


def accept() -> None:
    """Apply :func:`pgarchive.system.network.trust` to all connections of urllib3 in this process.

    Patroni creates its own pools, and takes no TLS context.
    """
    vars(ssl_)["VERIFY_X509_STRICT"] = 0
