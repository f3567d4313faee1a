"""Recovers and upgrades a copy of another cluster before it becomes the data directory (spec instance 1.16, 1.18).

Invariant: the data directory is either empty or holds complete data of this pod's version. All work happens in a
staging directory next to it. If the pod restarts, an upgrade starts over.

Data of an older major version finishes recovery with its own binaries and then goes through ``pg_upgrade``. Extensions
and statistics are updated when clients can already connect (:mod:`pgherd_instance.jobs.upgrade.finish`).
"""

from __future__ import annotations

import contextlib
import logging
import os
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from psycopg.conninfo import make_conninfo

from pgarchive.archiver.disk import request_backup
from pgherd_instance.generations import journal, timelines
from pgherd_instance.generations.journal import Journal, Phase
from pgherd_instance.jobs.bootstrap import own_extensions
from pgherd_instance.jobs.copy import new_cluster, new_data, restored_data
from pgherd_instance.postgres import obstacles, older_server, older_target, remote_access, sessions
from pgherd_instance.postgres.data_directory import delete_scratch
from pgherd_instance.postgres.pg_upgrade import pg_upgrade
from pgherd_instance.postgres.private_settings import PRELOADED
from pgherd_instance.postgres.programs import InstanceLayout, run
from pgherd_instance.postgres.replay import Check, beside_original, recovered, replay
from pgherd_instance.postgres.wal_placement import place_wal
from pgherd_instance.system import cached_configuration
from pgherd_instance.system.errors import ConfigurationError, InstanceError
from pgherd_instance.system.tablespaces import SharedTablespace
from pgherd_instance.system.volume import major_of

logger = logging.getLogger(__name__)

KEEP_WAL = {"archive_mode": "on", "archive_command": ""}
"""Without a command, PostgreSQL keeps the new timeline's files until the cluster's own server archives them."""


class _NotUpgradable(InstanceError):
    """The copy has recovered, but the new version refuses it."""


@dataclass(frozen=True)
class Copy:
    """A copy in the staging directory ``layout.data``, which will become ``data``.

    ``target`` is this pod's major version.
    """

    layout: InstanceLayout
    data: Path
    target: str
    check: Check | None = None
    """Set for a recovery from an archive."""
    is_clone: bool = False
    """True if it must reach no other server during its upgrade, in which the user's event triggers run."""
    examine: Callable[[str], None] | None = None
    """Gets the connection string of a copy that has been recovered, before its upgrade changes it."""

    @classmethod
    def beginning(cls, patroni: Mapping[str, Any], data: Path, *, is_clone: bool = False) -> Copy:
        """Start a copy. ``patroni`` is the content of patroni.yml. Files of an earlier attempt may still exist."""
        layout = replace(InstanceLayout.configured(patroni), data=new_data.staging(data))
        delete_scratch(layout.new)
        target = Path(patroni["postgresql"]["bin_dir"]).parent.name
        return cls(layout, data, target, is_clone=is_clone)

    def require(self, source: str) -> None:
        """Raise ConfigurationError if this pod cannot use or upgrade data of major version ``source``."""
        subject = "spec.postgresql.version"
        if int(source) > int(self.target):
            problem = f"is {self.target}, but the source runs PostgreSQL {source} and cannot be downgraded"
            raise ConfigurationError(subject, problem, f'set it to "{source}"')
        if source != self.target and not self.layout.has(source):
            problem = f"is {self.target}, but this pod lacks PostgreSQL {source}, which the source runs"
            raise ConfigurationError(subject, problem, f'set it to "{source}" for the clone, and upgrade the clone')

    def end_recovery(self, settings: Mapping[str, str], environment: Mapping[str, str]) -> None:
        """Recover the copy, shut it down cleanly, and upgrade it to this pod's version if necessary.

        ``settings`` define the recovery target. ``environment`` is passed to the restore command.

        :raises InstanceError: the recovery or the upgrade failed.
        """
        source = major_of(self.layout.data)
        place_wal(self.layout.data)
        if source == self.target:
            with _apart_from_source(self.layout.data) as log:
                replay(self.layout.data, self._programs(source), settings, environment, log, self.check)
            if timeline := timelines.unused(self.target, environment):
                timelines.separate(self.layout, self.layout.data, self.target, timeline)
            else:
                timelines.resume(self.layout, self.layout.data, self.target, environment)
            return
        try:
            with _apart_from_source(self.layout.data) as log:
                self.upgrade(settings, environment, log)
        except _NotUpgradable as error:
            raise InstanceError(f"{error}. {_workaround(source)}") from None
        journal.write(self.layout, Journal(Phase.FINISH, source, self.target))

    def continue_wal(
        self, settings: Mapping[str, str], environment: Mapping[str, str], *, is_source_gone: bool
    ) -> None:
        """Recover a copy of this pod's version, so that its WAL continues the source's without a gap.

        Only :meth:`move_into_place` may follow: another private server would discard WAL. Raises InstanceError.
        """
        data, settings = self.layout.data, {**settings, **restored_data.SETTINGS, **KEEP_WAL}
        place_wal(data)
        with (
            contextlib.nullcontext() if is_source_gone else _apart_from_source(data) as log,
            recovered(data, self._programs(self.target), settings, environment, log, self.check) as socket,
        ):
            # The publishers of subscriptions do not send the lost commits again.
            login = restored_data.login(socket, self.layout.superuser.name)
            restored_data.prepare(login, data, replaces_source=is_source_gone)
        request_backup(self.data, "the recovered data has no backup of its own")

    def upgrade(self, settings: Mapping[str, str], environment: Mapping[str, str], log: int | None = None) -> None:
        """Like :meth:`end_recovery`, for an older version. The caller updates extensions and statistics."""
        source = major_of(self.layout.data)
        self._create_new_cluster(source, settings, environment, log)
        if failure := pg_upgrade(self.layout, source, self.target):
            raise _NotUpgradable(failure)
        logger.info("upgraded the data from PostgreSQL %s to %s", source, self.target)
        delete_scratch(self.layout.data)
        self.layout.new.rename(self.layout.data)

    def complete(self) -> None:
        """Prepare the copy for clients, and move it into the place of the empty data directory.

        :raises InstanceError: the copy does not start.
        """
        restored_data.prepare_stopped(self.layout, self.layout.data)
        self.move_into_place()

    def move_into_place(self) -> None:
        """Make the copy the data directory. Raises OlderServer, because not every source records its writers."""
        older_server.check_data(self._programs(self.target), self.layout.data)
        # If the pod restarted now, Patroni would take the source's configuration from this file, including its slots.
        (self.layout.data / cached_configuration.FILE).unlink(missing_ok=True)
        new_data.complete(self.data)

    def _create_new_cluster(
        self, source: str, settings: Mapping[str, str], environment: Mapping[str, str], log: int | None
    ) -> None:
        """Finish recovery, run the upgrade checks, and create the empty cluster of the new version."""
        layout = self.layout
        with recovered(layout.data, self._programs(source), settings, environment, log, self.check) as socket:
            conninfo = make_conninfo(host=socket, user=layout.superuser.name, dbname="postgres")
            if self.examine:
                self.examine(conninfo)
            if self.is_clone:
                remote_access.disable(conninfo)
            share = run(layout, [layout.program(self.target, "pg_config"), "--sharedir"]).stdout.strip()
            own_extensions.drop(conninfo, Path(share) / "extension")
            problems = [*map(str, obstacles.find(conninfo, self.target, Path(share) / "extension"))]
            problems += map(str, older_target.find(conninfo, self._programs(self.target), upgrades_copy=True))
            if problems:
                raise _NotUpgradable(f"cannot upgrade to PostgreSQL {self.target}: {'; '.join(problems)}")
            new_cluster.create_cluster(layout, self.target, conninfo)
            older_target.adapt_copy(conninfo, self._programs(self.target))
            with sessions.connect(conninfo) as server:
                libraries = sessions.value(server, f"SHOW {PRELOADED}")
        # pg_upgrade starts both servers with their own configuration, and the copy's refers to the source machine.
        (layout.data / "postgresql.conf").write_text(f"{PRELOADED} = '{libraries}'\n")
        (layout.data / "pg_hba.conf").write_text("local all all trust\n")
        altered = new_cluster.altered(layout, self.target)
        (layout.new / "postgresql.auto.conf").write_text("".join(f"{line}\n" for line in altered))

    def _programs(self, major: str) -> Path:
        return self.layout.bin_dir(major)


@contextlib.contextmanager
def _apart_from_source(copy: Path) -> Iterator[int | None]:
    """Keep a recovery out of the source's tablespaces, which a pod without a container sees. Yield the server's log."""
    if not os.environ.get("PGHERD_POD_ROOT"):
        yield None
        return
    # The copy's present locations are its own, because they had to be empty.
    own = list((copy / "pg_tblspc").iterdir())
    try:
        with beside_original(copy, own) as log:
            yield log
    except SharedTablespace as error:
        fix = "choose a time before its creation, or restore on Kubernetes"
        raise InstanceError(f"{error}, and local clusters would share its files. To fix: {fix}") from None


def _workaround(source: str) -> str:
    return f'Or set spec.postgresql.version to "{source}" for the clone, and upgrade the clone afterwards'
