"""Takes one step in each database, a few databases at a time.

A login, with the empty caches of its new session, costs more than most steps. So a step should do all that is due in
its database. Each thread keeps one session in each server.
"""

from __future__ import annotations

import threading
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import TypeVar

from pgherd_instance.jobs.transfer.servers import sides
from pgherd_instance.jobs.transfer.servers.sides import Link

SIMPLE = 4
"""Threads for a step that uses only the sessions of its link."""
COMPLEX = sides.MAX_KEPT_SESSIONS
"""Threads for a step that takes a turn, or opens more sessions under :data:`sides.MORE_SESSIONS`."""
Result = TypeVar("Result")


def each(links: Sequence[Link], step: Callable[[Link], Result], threads: int = SIMPLE) -> list[Result]:
    """Return the results in the order of the links.

    After an error no further step begins. The first error is raised when the running steps have ended.
    """
    if len(links) <= sides.MAX_KEPT_SESSIONS:
        return [step(link) for link in links]  # their sessions are open already
    waiting = iter(list(enumerate(links)))  # each thread takes the next one
    results: dict[int, Result] = {}
    errors: list[BaseException] = []
    stopped = threading.Event()

    def visit() -> None:
        with sides.one_session_each(links[0].source.server, links[0].target.server):
            try:
                for number, link in waiting:
                    if stopped.is_set():
                        return
                    results[number] = step(link)
            except BaseException as error:
                errors.append(error)
                stopped.set()

    for link in links:
        link.close()
    with ThreadPoolExecutor(threads) as pool:
        try:
            for running in [pool.submit(visit) for _ in links[:threads]]:
                running.result()
        finally:
            stopped.set()
    if errors:
        raise errors[0]
    return [results[number] for number in range(len(links))]
