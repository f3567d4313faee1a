"""``python -m pgherd_instance sampler``: starts the sampler's threads, and then samples once a second."""

from __future__ import annotations

import logging
import os
import sys
import threading
import time
from collections.abc import Callable, Mapping, Sequence
from typing import Any, NoReturn

from pgarchive.archiver.archived_until import archived_until
from pgarchive.system.memory import own_group
from pgherd_instance.postgres import connection
from pgherd_instance.sampler import files, inheritance, metrics
from pgherd_instance.sampler.history import History
from pgherd_instance.sampler.host import ControlGroup
from pgherd_instance.sampler.inspection.catalogs import CatalogDigest
from pgherd_instance.sampler.inspection.inspector import Inspector
from pgherd_instance.sampler.listener import serve
from pgherd_instance.sampler.log_file import LogFile
from pgherd_instance.sampler.log_forwarder import LogForwarder
from pgherd_instance.sampler.memory_guard import MemoryGuard
from pgherd_instance.sampler.recorder import Recorder
from pgherd_instance.sampler.replication.stall import StallWatch
from pgherd_instance.sampler.replication.watch import Watch
from pgherd_instance.sampler.slow import own_store
from pgherd_instance.system import supervision

logger = logging.getLogger(__name__)

METRICS_PORT = 8080
"""Every database pod declares this port, and the network policy opens it."""
FRAME_SECONDS = 10.0


def main(_: Sequence[str]) -> NoReturn:
    """Run until the supervisor ends this process."""
    patroni, data, store = connection.patroni(), connection.data(), own_store()
    group = ControlGroup(None if os.environ.get("PGHERD_POD_ROOT") else own_group())
    recorder = Recorder(data, connection.local(), group, History(store, time.time()))
    log = LogFile(data / patroni["postgresql"]["parameters"]["log_directory"], store.lasting / "log-position")
    output = sys.stdout.buffer if files.is_enabled("LOG_TO_STDOUT") else None
    forwarder = LogForwarder(log, output, connection.local()["user"])
    _start(forwarder.run)
    _start(lambda: inheritance.run(store, connection.local))
    _serve_metrics(patroni, recorder)
    if files.is_enabled("MEMORY_GUARD") and group.root:
        _start(MemoryGuard(data, group, lambda: recorder.active, recorder.changes.append).run)
    inspector = Inspector(recorder.server, data, CatalogDigest(data, connection.local()), store.recent)
    # The directory is config.wal_environment's, whose imports the sampler does not need.
    standby_archive = supervision.patroni_file().parent / "etc/wal-e.d/env-standby"
    replication = Watch(data, store.recent, standby_archive, forwarder.stream_error)
    _start(replication.run)
    record(recorder, forwarder, inspector, replication, StallWatch(data, recorder.server))


def record(
    recorder: Recorder, forwarder: LogForwarder, inspector: Inspector, replication: Watch, stalls: StallWatch
) -> NoReturn:
    """Sample once a second. The first frame ends at once, so that there are metrics and counters to start from."""
    frame_ends = time.monotonic()
    while True:
        began = time.monotonic()
        recorder.sample()
        if began >= frame_ends - 0.5:
            frame_ends = began + FRAME_SECONDS
            recorder.finish_frame(forwarder.take_events())
            inspector.inspect()
            replication.read(recorder.server)
        stalls.watch(until=began + 0.9)
        time.sleep(max(0.1, began + 1 - time.monotonic()))


def _serve_metrics(patroni: Mapping[str, Any], recorder: Recorder) -> None:
    # bg_mon has the same port, and must not find it taken when PostgreSQL restarts.
    taken = "bg_mon" in patroni["postgresql"]["parameters"].get("shared_preload_libraries", "")
    port = os.environ.get("PGHERD_METRICS_PORT", "" if taken else str(METRICS_PORT))
    host = patroni["restapi"]["listen"].rpartition(":")[0].strip("[]")
    data = connection.data()
    if not port:
        logger.warning("serving no metrics: bg_mon uses port %d. Set PGHERD_METRICS_PORT to another", METRICS_PORT)
    elif files.is_enabled("METRICS_PORT"):
        _start(lambda: serve(host, port, lambda: metrics.exposition(recorder.snapshot, archived_until(data))))


def _start(work: Callable[[], object]) -> None:
    """Run in a thread. If it fails, the process exits, so that the supervisor starts all threads again."""

    def run() -> None:
        try:
            work()
        except Exception:
            logger.exception("the sampler failed and will be restarted")
            os._exit(1)

    threading.Thread(target=run, daemon=True).start()
