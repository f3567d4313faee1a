"""Tells the operator why this member cannot use etcd, in the pod's annotation :data:`~pgjobs.keys.STORE_ERROR`.

Patroni's client only logs the cause, and Patroni has no REST API until it has reached etcd. So the cause is noted where
the client fails. The text stays the same as long as the cause does.
"""

from __future__ import annotations

import re
import time
from collections.abc import Mapping
from typing import Any

import etcd
from patroni.dcs.etcd import StaleEtcdNode
from patroni.dcs.etcd3 import Etcd3Client, Etcd3ClientError

from pgherd_instance.dcs.copier import LAST_COPY, Copier
from pgherd_instance.dcs.kubernetes_api import Api
from pgherd_instance.system.patching import CHANGED, Original, wrap
from pgjobs.keys import STORE_ERROR

NO_ANSWER = "etcd does not answer"
REQUEST = "patroni.dcs.etcd.AbstractEtcdClientWithFailover.api_execute"
MEMBER_LISTS = ("patroni.dcs.etcd.EtcdClient._get_members", "patroni.dcs.etcd3.Etcd3Client._get_members")
# Answers of a working etcd, and Patroni's summary of failures that were noted before.
_NO_CAUSES = (etcd.EtcdKeyError, etcd.EtcdValueError, etcd.EtcdConnectionFailed)


class Problem:
    """Until :meth:`conclude` is first called, every failure counts. Later, one that Patroni overcomes does not."""

    def __init__(self, api: Api) -> None:
        self._api, self._cause = api, ""
        self._is_judged = False
        self._desired = ""
        self._written: str | None = None
        self._copier = Copier("the state of the connection to etcd", self._copy)

    def note(self, cause: str) -> None:
        self._cause = cause
        if not self._is_judged:
            self._publish(cause)

    def conclude(self, *, failed: bool, cause: str = "") -> None:
        """Publish the outcome of one of Patroni's cycles."""
        self._is_judged = True
        self._publish((cause or self._cause or NO_ANSWER) if failed else "")
        if not failed:
            self._cause = ""

    def flush(self) -> None:
        self._copier.finish(time.monotonic() + LAST_COPY)

    def _publish(self, text: str) -> None:
        self._desired = text
        self._copier.wake()

    def _copy(self, _compare: bool) -> None:
        if (text := self._desired) != self._written:
            self._written = None
            self._api.patch(f"pods/{self._api.member}", annotations={STORE_ERROR: text or None})
            self._written = text


current: Problem | None = None
"""The problem of this process. None outside Kubernetes, and before :func:`begin`."""


def begin(configuration: Mapping[str, Any]) -> None:
    global current
    api = Api.of(configuration)
    current = Problem(api) if api else None


def watch(configuration: Mapping[str, Any]) -> None:
    """Note the failures of all clients in a program other than Patroni, whose own patches do that."""
    if REQUEST not in CHANGED:
        begin(configuration)
        for target in (REQUEST, *MEMBER_LISTS):
            wrap(target, note_failure)


def note_failure(request: Original, client: Any, *arguments: Any, **options: Any) -> Any:
    try:
        return request(client, *arguments, **options)
    except _NO_CAUSES:
        raise
    except (Exception, SystemExit) as error:
        # Patroni exits if etcd refuses the login, and so does its handler of SIGTERM.
        if current and (isinstance(error, Exception) or error.code):
            current.note(describe(error, version=3 if isinstance(client, Etcd3Client) else 2))
        if current and isinstance(error, SystemExit):
            current.flush()
        raise


def describe(error: BaseException, version: int) -> str:
    """Return the first cause of an error as a sentence without changing figures."""
    while not isinstance(error, Etcd3ClientError | OSError | StaleEtcdNode):
        earlier = getattr(error, "reason", None) or error.__cause__ or error.__context__
        if not isinstance(earlier, BaseException):
            break
        error = earlier
    if isinstance(error, TimeoutError):
        return NO_ANSWER
    if isinstance(error, StaleEtcdNode):
        return "etcd has an older state than before. If it was rebuilt or restored, delete the cluster's pods"
    text = getattr(error, "error", None) or getattr(error, "strerror", None) or str(error)
    text = re.sub(r" \(_ssl\.c:\d+\)| at 0x[0-9a-f]+", "", str(text)).strip()[:300]
    return f"cannot use etcd through API version {version}: {text}"
