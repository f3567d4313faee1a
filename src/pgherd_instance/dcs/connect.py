"""Creates a client of the store for a program that runs before or next to Patroni."""

from __future__ import annotations

import threading
from collections.abc import Callable, Mapping
from concurrent.futures import Future
from typing import Any, TypeVar

from patroni.dcs import get_dcs

from pgherd_instance.config.dcs import uses_etcd
from pgherd_instance.system import old_authorities
from pgjobs.image_defaults import DEFAULT_TIMINGS

Result = TypeVar("Result")


def connect(configuration: Mapping[str, Any], *, reports: bool = False) -> Future[Any]:
    """Start to connect. Patroni's client for etcd waits for the server without end, and ignores stop signals.

    Like patronictl's, that client takes no lease and reads no outdated state. With ``reports``, it tells the operator
    why it fails. That is for the container's main program, because only the Patroni after it withdraws the report.
    """
    old_authorities.accept()
    if reports and uses_etcd(configuration):
        from pgherd_instance.dcs import etcd_problem

        etcd_problem.watch(configuration)
    settings = {**DEFAULT_TIMINGS, **configuration, **({"patronictl": True} if uses_etcd(configuration) else {})}
    return in_background(lambda: get_dcs(settings))


def in_background(work: Callable[[], Result]) -> Future[Result]:
    """Run ``work`` in a thread that the caller may abandon. An executor's thread would delay the exit."""
    future: Future[Result] = Future()

    def run() -> None:
        try:
            future.set_result(work())
        except BaseException as error:  # Patroni exits if etcd refuses the login
            future.set_exception(error)

    threading.Thread(target=run, name="store", daemon=True).start()
    return future
