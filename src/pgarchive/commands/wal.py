"""``wal-push``, ``wal-fetch`` and the archiver."""

from __future__ import annotations

import argparse
import gc
import logging
import signal
import sys
import threading
from collections.abc import Mapping
from pathlib import Path
from typing import TYPE_CHECKING

from pgarchive.archiver.ask import is_restoring
from pgarchive.errors import ArchiveError, Missing

if TYPE_CHECKING:
    from pgarchive.commands import Verbs

logger = logging.getLogger(__name__)


def add(verbs: Verbs) -> None:
    push_verb = verbs.add_parser("wal-push", help="archive one file of pg_wal")
    push_verb.add_argument("path", type=Path)
    push_verb.set_defaults(run=push)
    fetch_verb = verbs.add_parser(
        "wal-fetch", help="fetch a WAL file; exits with 1 if it is missing, 255 if recovery must abort"
    )
    fetch_verb.add_argument("name")
    fetch_verb.add_argument("target", type=Path)
    fetch_verb.set_defaults(run=fetch)
    archiver_verb = verbs.add_parser("archiver", help="run the daemon that archives and prefetches WAL")
    archiver_verb.add_argument("data", type=Path, help="the server's data directory; it need not exist yet")
    archiver_verb.add_argument("socket", type=Path)
    archiver_verb.set_defaults(run=archiver)


def push(options: argparse.Namespace, variables: Mapping[str, str]) -> int:
    from pgarchive.archiver.service import push_one

    push_one(options.path, variables)
    return 0


def fetch(options: argparse.Namespace, variables: Mapping[str, str]) -> int:
    """Fetch a WAL file, with the same exit statuses as ``ask``."""
    from pgarchive.archiver.service import PATIENCE_OF_STANDBY, fetch_one
    from pgarchive.wal import open_archive

    restoring = is_restoring()
    try:
        if not restoring:
            open_archive(variables).require_answer(PATIENCE_OF_STANDBY)
        fetch_one(options.name, options.target, variables, patiently=restoring)
    except Missing as error:
        sys.stderr.write(f"pgarchive: {error}\n")
        return 1
    except (ArchiveError, OSError) as error:
        sys.stderr.write(f"pgarchive: {error}\n")
        return 255 if restoring else 1
    return 0


def archiver(options: argparse.Namespace, variables: Mapping[str, str]) -> int:
    """Run until SIGTERM. No cleanup is needed, because PostgreSQL retries interrupted uploads."""
    from pgarchive.archiver.archived_until import forget_other_archives
    from pgarchive.archiver.chain_watch import ChainWatch
    from pgarchive.archiver.disk import Volume
    from pgarchive.archiver.server import Server, watch
    from pgarchive.archiver.service import Service
    from pgarchive.archiver.tail_sender import TailSender, interval_of
    from pgarchive.copy.state import VARIABLE as COPY
    from pgarchive.wal import open_archive

    signal.signal(signal.SIGTERM, signal.SIG_DFL)
    archive = open_archive(variables)
    forget_other_archives(options.data, str(archive))
    volume, tails = Volume.of(options.data, variables), TailSender(options.data, archive, interval_of(variables))
    threads = {"chain": ChainWatch(options.data, archive).run, "tails": tails.run}
    if variables.get(COPY):
        from pgarchive.copy.follower import Follower
        from pgarchive.copy.heartbeats import Heartbeats
        from pgarchive.copy.watch import CopyWatch

        follower, heartbeats = Follower(options.data, archive, variables), Heartbeats(options.data, variables)
        service = Service(options.data, archive, volume, heartbeats)
        threads |= {"copy": follower.run, "copy's heartbeats": heartbeats.run}
        threads["copy's chain"] = CopyWatch(options.data, variables).run
    else:
        service = Service(options.data, archive, volume)
    # The periodic collections then skip the modules.
    gc.collect()
    gc.freeze()
    with Server(options.socket, service) as server:
        logger.info("archiving for %s", options.data)
        watch(service)
        for name, run in threads.items():
            threading.Thread(target=run, daemon=True, name=name).start()
        server.serve_forever(poll_interval=3600)  # it polls only for shutdown(), which is never called
    return 0
