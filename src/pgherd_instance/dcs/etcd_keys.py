"""Conditional changes of a cluster's keys in etcd, for both versions of its API.

They use the connection and the login of Patroni's client. Keys are relative to the cluster's prefix.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any, Protocol

import etcd
from patroni.dcs.etcd3 import Etcd3, LeaseNotFound, base64_decode, base64_encode
from patroni.exceptions import DCSError, PatroniException

ABSENT = "0"
"""The version of a key that does not exist."""


@dataclass(frozen=True)
class Entry:
    value: str
    version: str
    lease: str = ""


class Keys(Protocol):
    """All methods raise DCSError."""

    def get(self, key: str) -> Entry | None:
        """Read a key through etcd's quorum."""

    def change(self, values: Mapping[str, str | None], unchanged: Mapping[str, str]) -> bool:
        """Write ``values`` if the keys in ``unchanged`` still have these versions. None deletes a key."""

    def expire(self, key: str, entry: Entry) -> bool:
        """End the lifetime of a key now. Return False if a later version of it is in the way."""

    def lock_version(self, leader: Any) -> str:
        """Return the version of the leader lock that Patroni has read. A restarted holder changes it before it acts."""


def keys_of(dcs: Any) -> Keys:
    return Version3(dcs) if isinstance(dcs, Etcd3) else Version2(dcs)


@contextlib.contextmanager
def _as_dcs_error() -> Iterator[None]:
    try:
        yield
    except (etcd.EtcdException, PatroniException) as error:
        raise DCSError(f"etcd: {error}") from None


class Version3:
    """Each change is one transaction."""

    def __init__(self, dcs: Any) -> None:
        self._dcs = dcs

    def get(self, key: str) -> Entry | None:
        with _as_dcs_error():
            found = self._call("/kv/range", {"key": self._encoded(key)}).get("kvs")
        if not found:
            return None
        return Entry(base64_decode(found[0].get("value", "")), found[0]["mod_revision"], found[0].get("lease", ""))

    def change(self, values: Mapping[str, str | None], unchanged: Mapping[str, str]) -> bool:
        with _as_dcs_error():
            return self.transaction(values, unchanged)

    def transaction(self, values: Mapping[str, str | None], unchanged: Mapping[str, str], lease: str = "") -> bool:
        """Like :meth:`change`, but raises the errors of Patroni's client. Its cache gets the first value at once."""
        leased = {"lease": lease} if lease else {}
        compare = [
            {"key": self._encoded(key), "target": "MOD", "mod_revision": version} for key, version in unchanged.items()
        ]
        success = [
            {"request_delete_range": {"key": self._encoded(key)}}
            if value is None
            else {"request_put": {"key": self._encoded(key), "value": base64_encode(value), **leased}}
            for key, value in values.items()
        ]
        if self._call("/kv/txn", {"compare": compare, "success": success}).get("succeeded"):
            return True
        self._dcs._client._restart_watcher()  # The cache may be outdated.
        return False

    def expire(self, key: str, entry: Entry) -> bool:
        """A lease belongs to one process. Its end also removes that member's key, so no member waits for it."""
        with _as_dcs_error(), contextlib.suppress(LeaseNotFound):
            self._call("/lease/revoke", {"ID": entry.lease})
        return True

    def lock_version(self, leader: Any) -> str:
        return str(leader.version)

    def _encoded(self, key: str) -> str:
        return str(base64_encode(self._dcs.client_path(key)))

    def _call(self, method: str, fields: Mapping[str, Any]) -> Any:
        def request(client: Any, retry: Any) -> Any:
            return client.call_rpc(method, dict(fields), retry)

        return self._dcs.retry(self._dcs._client.handle_auth_errors, request)


class Version2:
    """This version has no transactions. Only a key's condition on itself is atomic; the others are read just before."""

    def __init__(self, dcs: Any) -> None:
        self._dcs = dcs

    def get(self, key: str) -> Entry | None:
        with _as_dcs_error(), contextlib.suppress(etcd.EtcdKeyNotFound):
            found = self._dcs.retry(self._dcs._client.read, self._dcs.client_path(key), quorum=True)
            return Entry(found.value or "", str(found.modifiedIndex))
        return None

    def change(self, values: Mapping[str, str | None], unchanged: Mapping[str, str]) -> bool:
        for key, version in unchanged.items():
            if (entry.version if (entry := self.get(key)) else ABSENT) != version:
                return False
        return all(self._write(key, value, unchanged.get(key)) for key, value in values.items())

    def expire(self, key: str, entry: Entry) -> bool:
        return self._write(key, None, entry.version)

    def lock_version(self, leader: Any) -> str:
        """Each renewal changes the version. Patroni does not keep it."""
        entry = self.get("leader")
        return entry.version if entry and entry.value == leader.name else ABSENT

    def _write(self, key: str, value: str | None, version: str | None) -> bool:
        client, path = self._dcs._client, self._dcs.client_path(key)
        condition = {} if version is None else {"prevExist": False} if version == ABSENT else {"prevIndex": version}
        with _as_dcs_error():
            try:
                if value is None:
                    self._dcs.retry(client.delete, path, **condition)
                else:
                    self._dcs.retry(client.write, path, value, **condition)
            except (etcd.EtcdCompareFailed, etcd.EtcdAlreadyExist):
                return False
            except etcd.EtcdKeyNotFound:
                return version is None
        return True
