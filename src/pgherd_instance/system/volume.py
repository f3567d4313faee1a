"""Every path on the data volume.

All are siblings of the data directory: hard links and renames require one file system, and base backups, pg_rewind and
upgrades touch only the data directory. Existing volumes use these names.

The supervisor imports this module, so it imports little.
"""

from __future__ import annotations

import contextlib
import os
from pathlib import Path

from pgarchive.restore.restored_parts import MARK

HISTORY = "pgherd.history"
"""The record in a data directory (:mod:`pgherd_instance.generations.history`)."""
REPLAYING = "pgherd.replaying"
"""Exists in a copy from the end of its files' restore to the end of its recovery, and names the target."""
SHORT_REPLAY = "pgherd.short-replay"
"""Exists in a copy whose replay has ended before its target."""
WRITTEN_BY = "pgherd.written-by"
"""The record of :mod:`pgherd_instance.postgres.written_by` in a data directory."""
ORIGINAL_FILE = "pgherd_original"
"""In restored data that is set aside. It becomes :attr:`VolumeLayout.original` if a rollback starts that data."""
GATE_FILE = "pgherd.closed-gate"
"""Exists in a data directory while :mod:`pgherd_instance.postgres.gate` is closed."""
LOSSES = "pgherd.losses"
"""Names each timeline that the data has left after a loss of volumes, with the time."""
KEPT_END = "pgherd.kept-end"
"""Exists in a standby cluster's data directory if it has WAL that its source has lost."""
ACKNOWLEDGED = "pgherd.acknowledged"
"""Names the end of the acknowledged commits of each timeline that a synchronous standby has left."""
FINISHED = "pgherd.finished"
"""The note of :mod:`pgherd_instance.postgres.finished_transactions` in a data directory."""
SPARE = "spare_"
SCRATCH = ("_new", "_old", "_copy", "_standby")
"""Endings of the directories whose rows all exist elsewhere."""


class VolumeLayout:
    """``data`` is the data directory."""

    def __init__(self, data: Path) -> None:
        self.data = data

    @property
    def root(self) -> Path:
        """The directory that contains all others."""
        return self.data.parent

    def beside(self, name: str) -> Path:
        """Return the directory whose name was recorded, for example in the journal."""
        return self.data.with_name(name)

    @property
    def new(self) -> Path:
        """The directory in which the new data is built."""
        return self.data.with_name(f"{self.data.name}_new")

    def has_unfinished_restore(self) -> bool:
        """True if :attr:`new` holds a restore in place that runs, can be continued, or is kept for inspection."""
        return any((self.new / name).exists() for name in (MARK, REPLAYING, SHORT_REPLAY))

    @property
    def old(self) -> Path:
        """The swapped-out directory. It can be deleted, because its files are hard links shared with the new data."""
        return self.data.with_name(f"{self.data.name}_old")

    def previous(self, identifier: str, *, spare: bool = False) -> Path:
        """Return the directory for previous data, which is complete and shares no hard links.

        Another member has an equal or newer copy of a ``spare``. The name says so, because one rename must both keep
        the data and prevent that it is swapped in, also by a pod of an earlier version.
        """
        return self.beside(f"{self.data.name}_{SPARE if spare else ''}{identifier}")

    @property
    def fallback(self) -> Path:
        """The directory with data that is kept only until a copy of the leader is complete."""
        return self.beside(f"{self.data.name}_fallback")

    @property
    def fallback_note(self) -> Path:
        """The file that names the directory to which the data has moved for the time of that copy."""
        return self.beside("set-aside")

    @property
    def diverged(self) -> Path:
        """The directory with the copies of data whose last commits the leader lacks."""
        return self.beside("diverged")

    def all_previous(self) -> list[Path]:
        """Return all directories with previous data, including spares."""
        directories = self.root.glob(f"{self.data.name}_*")
        return [directory for directory in directories if directory.name.rpartition("_")[2].isdigit()]

    def all_data(self) -> list[Path]:
        """Return the data directory and all others of its kind, including one that Patroni has set aside."""
        return [directory for directory in sorted(self.root.glob(f"{self.data.name}*")) if directory.is_dir()]

    def make_private(self) -> None:
        """Reset the mode of all data directories.

        With ``fsGroup``, the kubelet makes them writable for the group in each new pod, and PostgreSQL refuses that.
        """
        for directory in (self.data, *self.root.glob(f"{self.data.name}_*"), *self.diverged.glob("*")):
            if directory.is_dir() and directory.stat().st_uid == os.getuid():
                directory.chmod(0o700)

    def is_spare(self, directory: Path) -> bool:
        return directory.name.startswith(f"{self.data.name}_{SPARE}")

    @property
    def standby(self) -> Path:
        """The directory in which a replica copies the new version before the switch of a logical upgrade."""
        return self.beside(f"{self.data.name}_standby")

    @property
    def directory(self) -> Path:
        """The upgrade directory, with the journal, the snapshot and the work files of ``pg_upgrade``."""
        return self.data.with_name("upgrade")

    @property
    def unanalyzed(self) -> Path:
        """The file that exists if a logical upgrade has failed to collect the statistics before its switch."""
        return self.directory / "unanalyzed"

    @property
    def staging(self) -> Path:
        """The directory in which the first data is created or copied."""
        return self.beside(f"{self.data.name}_copy")

    @property
    def bootstrap_marker(self) -> Path:
        """The file that exists while this member bootstraps the cluster."""
        return self.beside("makes-cluster")

    @property
    def copy_progress(self) -> Path:
        """The file with the progress of a copy."""
        return self.beside("copying")

    @property
    def space_needed(self) -> Path:
        """The file with the MiB that will be in use when that copy is complete."""
        return self.beside("space-needed")

    @property
    def space_awaited(self) -> Path:
        """The same for a restore in place or a copy of diverged data, which rewrite the file while they wait."""
        return self.beside("space-awaited")

    @property
    def rewind_fingerprint(self) -> Path:
        """The file that describes the data before ``pg_rewind``."""
        return self.beside("before_rewind")

    @property
    def replay_stop(self) -> Path:
        """The file with the time before which a standby stops its replay."""
        return self.beside("replay-stop")

    @property
    def replay_stop_position(self) -> Path:
        """The file with a WAL position, and the time of :attr:`replay_stop` that it stands for."""
        return self.beside("replay-stop-position")

    @property
    def from_archive(self) -> Path:
        """The file that makes the next promotion report its last commit. It names any problem with the archive."""
        return self.beside("from-archive")

    @property
    def unproven(self) -> Path:
        """The file that exists from the replacement of the data until it is known to lack no commit."""
        return self.beside("unproven")

    @property
    def restored_backup(self) -> Path:
        """The file with the start of the backup that a member restores without a leader."""
        return self.beside("restores")

    @property
    def claim(self) -> Path:
        """The file with the UID of the PersistentVolumeClaim under which the volume was last used."""
        return self.beside("claim-uid")

    @property
    def owner(self) -> Path:
        """The file with the cluster that the volume was last used for."""
        return self.beside("owner")

    @property
    def original(self) -> Path:
        """The file with the cluster that the data is a copy of, until the data has led or followed in this one."""
        return self.beside("original")

    @property
    def original_archive(self) -> Path:
        """The file with the uid of that cluster, while its archive is still to be compared with the data."""
        return self.archiver / "original"

    @property
    def not_compared(self) -> Path:
        """The file that exists if the archive has not answered before the current promotion."""
        return self.beside("not-compared")

    @property
    def comparisons(self) -> Path:
        """The directory with a file for each timeline whose start is still to be compared with the archive."""
        return self.archiver / "comparisons"

    @property
    def last_server(self) -> Path:
        """The file with the minor version that the last pod on this volume started with."""
        return self.beside("last-server")

    @property
    def doubted_indexes(self) -> Path:
        """The file that says that an image with an unknown sort order may have written the data."""
        return self.beside("doubted-indexes")

    def doubt_indexes(self) -> None:
        with contextlib.suppress(OSError):  # a full volume must not prevent the start
            self.doubted_indexes.touch()

    @property
    def namesakes(self) -> Path:
        """The file with the warning about other archives of this name."""
        return self.archiver / "namesakes"

    @property
    def volume_lock(self) -> Path:
        """The file that the running pod locks."""
        return self.beside("in-use")

    @property
    def identity(self) -> Path:
        """The file with the random name by which a WAL volume knows this volume."""
        return self.beside("volume-identity")

    @property
    def archiver(self) -> Path:
        """The directory with the state of archiving and backups, shared with ``pgarchive``."""
        return self.beside("archiver")

    @property
    def missing_archive(self) -> Path:
        """The file that names the archive's directory while that cannot be created."""
        return self.archiver / "missing-directory"

    @property
    def unsent_wal(self) -> Path:
        """The directory with the WAL from before a switch that still has to be archived."""
        return self.archiver / "unsent-wal"

    @property
    def backup_needed(self) -> Path:
        """The file that exists while the archive lacks a usable base backup."""
        return self.archiver / "backup-wanted"

    @property
    def check_needed(self) -> Path:
        """The file with which the archiver requests a check of the backups."""
        return self.archiver / "check-wanted"

    @property
    def backup_request(self) -> Path:
        """The file with the name of a user's pending backup request."""
        return self.archiver / "backup-requested"

    @property
    def kept_request(self) -> Path:
        """The file with the name of the last request whose backup is exempt from the retention."""
        return self.archiver / "backup-to-keep"

    @property
    def backup_attempt(self) -> Path:
        """The file that exists while a base backup runs, and after it was killed."""
        return self.archiver / "backup-attempt"

    @property
    def proof(self) -> Path:
        """The directory into which a backup is restored to test it."""
        return self.beside("proof")

    @property
    def proof_tablespaces(self) -> Path:
        """The directory for the tablespaces of that backup."""
        return self.beside("tablespaces")

    @property
    def log_spool(self) -> Path:
        """The directory with the logs that wait for their upload."""
        return self.beside("log-shipping")

    @property
    def samples(self) -> Path:
        """The directory with the sampler's history."""
        return self.beside("insight")


def major_of(data: Path) -> str:
    """Return the major version of the data, or '' if there is none."""
    try:
        return (data / "PG_VERSION").read_text().strip()
    except OSError:
        return ""
