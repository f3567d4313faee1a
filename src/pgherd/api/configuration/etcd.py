"""Reads and checks the options for etcd as Patroni's store."""

from __future__ import annotations

import re
from collections.abc import Iterator

from pgherd.api.configuration.operator_configuration import OperatorConfiguration
from pgherd.api.types import DNS_SUBDOMAIN
from pgherd.errors import Fault
from pgherd.fields.paths import shown

_SECRETS = ("etcd_ca_secret", "etcd_client_certificate_secret", "etcd_credentials_secret")
_HOST = re.compile(r"([-\w.]+|\[[0-9a-f:.]+\])(:(?P<port>\d{1,5}))?", re.ASCII | re.IGNORECASE)
_PREFIX = re.compile(r"(/\w[-\w.]*)+/?", re.ASCII)


def etcd_hosts(config: OperatorConfiguration) -> tuple[str, ...]:
    """Return the entries of ``etcd_host``; none if Patroni uses Kubernetes objects."""
    return tuple(host for entry in config.etcd_host.split(",") if (host := entry.strip()))


def etcd_faults(config: OperatorConfiguration) -> Iterator[Fault]:
    """Yield the values with which no pod could reach etcd."""
    for host in etcd_hosts(config):
        match = _HOST.fullmatch(host)
        if match is None or not 0 < int(match["port"] or 1) < 2**16:
            fix = "write host:port, with commas between several; etcd_ca_secret turns on TLS"
            yield Fault("etcd_host", "has an entry that is not host:port", fix, "" if "@" in host else shown(host))
    if not _PREFIX.fullmatch(config.etcd_key_prefix):
        yield Fault("etcd_key_prefix", "is not a path", "write it like /pgherd", shown(config.etcd_key_prefix))
    for option in _SECRETS:
        name = getattr(config, option)
        if name and not DNS_SUBDOMAIN.fullmatch(name):
            fix = "write a name without a namespace; each cluster's namespace needs this Secret"
            yield Fault(option, "is not the name of a Secret", fix, shown(name))


def etcd_warnings(config: OperatorConfiguration) -> Iterator[Fault]:
    """Yield the options that have no effect, or that need a setting in etcd."""
    if not etcd_hosts(config):
        for option in ("etcd_api_version", *_SECRETS):
            if getattr(config, option):
                yield Fault(option, "has no effect without etcd_host", "set etcd_host, or remove it")
    elif config.etcd_api_version == 2:
        problem = "needs an etcd that runs with --enable-v2, which etcd 3.6 has removed"
        yield Fault("etcd_api_version", problem, "remove it, so that new clusters use version 3", "2")


def etcd_notes(config: OperatorConfiguration) -> Iterator[Fault]:
    """Yield what a check without the running clusters cannot decide."""
    if etcd_hosts(config):
        problem = "does not move existing clusters with several members, which keep their store"
        yield Fault("etcd_host", problem, "pgherd plan --config names them; scale each to one member to move it")
