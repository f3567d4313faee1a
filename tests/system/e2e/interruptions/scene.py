"""The system under judgement: a platform, its clusters, the application, and the user's terminal."""

from __future__ import annotations

import contextlib
import math
import time
from collections.abc import Callable, Iterator, Mapping, Set
from dataclasses import dataclass, field
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from typing import Any

import yaml

from tests.support.host.system_processes import Process
from tests.support.kube import operation_objects
from tests.support.platform import kubernetes_platform, localkube_platform
from tests.support.platform.clusters import Cluster, example
from tests.support.platform.clusters import manifest as manifest_of
from tests.support.platform.platforms import ON_KUBERNETES, Platform, eventually, merged
from tests.support.stores.object_stores import BUCKET, S3_KEYS, Servers, s3_client
from tests.system.e2e.commands import done, pgherd
from tests.system.e2e.interruptions.survivors import wal_in_bucket, wal_in_folder
from tests.system.e2e.interruptions.writer import Writer

NAME, STANDBY, COPY, SECRET = "acid-shop", "acid-twin", "acid-copy", "shop-backups"


@dataclass
class Scene:
    """``clusters`` begins with the one that accepts writes at first. ``archived_wal`` yields the archive's files."""

    place: Platform
    clusters: list[Cluster]
    writer: Writer
    archived_wal: Callable[[], Iterator[bytes]]
    cleanup: contextlib.ExitStack
    original: Mapping[str, Any] = field(default_factory=dict)
    """The first cluster's ``spec`` before the operation."""
    synchronous: str = ""
    """The synchronous replica before the operation."""
    held: str = ""
    """The member that is in the phase, if that need not be the primary."""
    away: str = ""
    """The member that the fault keeps away."""
    full: str = ""
    """The member whose volume the fault has filled."""
    data: int = 0
    """The system identifier before the operation."""
    earlier: Set[str] = frozenset()
    """The UIDs of the operations that prepared the cell."""
    agreed_since: float = math.inf
    """The user has agreed to lose the writes after this time, if a restore or a rollback replaces their data."""
    newest: Mapping[str, int] = field(default_factory=dict)
    """The newest row on each surviving volume and in the archive, just after a volume was lost."""
    destroyed: set[int] = field(default_factory=set)
    """The acknowledged rows of which the fault left no copy."""
    commands: list[Process] = field(default_factory=list)
    diary: list[str] = field(default_factory=list)

    @property
    def cluster(self) -> Cluster:
        return self.clusters[0]

    @property
    def standby(self) -> Cluster:
        return self.clusters[1]

    def awake(self) -> list[Cluster]:
        """Return the clusters that are not hibernated, as the source of a promoted standby is."""
        return [cluster for cluster in self.clusters if not cluster.resource["spec"].get("hibernated")]

    def note(self, event: str) -> None:
        """Record an event for the report of a failure."""
        self.diary.append(f"{time.strftime('%T')} {event}")
        print(self.diary[-1], flush=True)  # noqa: T201

    def run(self, *words: str) -> str:
        """Run a command that must succeed."""
        self.note(f"$ pgherd {' '.join(words)}")
        return done(self.place, *words, "--yes")

    def start(self, *words: str) -> None:
        """Start a command that the fault may keep from ever ending."""
        self.note(f"$ pgherd {' '.join(words)} &")
        log = self.place.home / f"command-{len(self.commands)}.log"
        self.commands.append(Process([*self.place.program, *words, "--yes"], log, {}))
        self.commands[-1].start()
        self.cleanup.callback(self.commands[-1].kill)

    def restore_point(self) -> tuple[str, Any]:
        """Return a time after the last write, once ``pgherd restore`` accepts it, and the manifest of a copy."""
        moment = datetime.fromtimestamp(math.ceil(time.time()), UTC).strftime("%FT%TZ")
        words = ("restore", self.writing().name, "--at", moment, "--as", COPY, "--dry-run")

        def preview() -> str:
            result = pgherd(self.place, *words)
            return "" if result.returncode else result.stdout

        return moment, yaml.safe_load(eventually(preview, f"{moment} is archived"))

    def writing(self) -> Cluster:
        """Return the cluster that acknowledged the last write."""
        return next(one for one in self.clusters if self.writer.writes[-1].member.startswith(one.name))

    def operations(self) -> list[Any]:
        """Return the operations that exist, oldest first, except those that prepared the cell."""
        return [one for one in operation_objects.listed(self.place.api) if one["metadata"]["uid"] not in self.earlier]

    def unfinished(self) -> list[Any]:
        return operation_objects.unfinished(self.place.api)

    def stage(self) -> str:
        """Return the stage that the oldest running operation records."""
        statuses = (one.get("status", {}) for one in self.operations())
        return next((status.get("stage", "") for status in statuses if status.get("phase") == "Running"), "")

    def wait_sound(self) -> None:
        """Wait until no operation runs, and the cluster that accepts writes has all its replicas and a backup."""
        eventually(lambda: not self.unfinished(), "all operations have ended")
        for cluster in self.awake():
            cluster.wait_settled(members=cluster.resource["spec"]["numberOfInstances"])
        writing = self.writing()
        eventually(writing.synchronous, f"{writing.name} has a synchronous replica")
        eventually(lambda: writing.condition("BackedUp").get("status") == "True", f"{writing.name} has a backup")

    def add_standby(self) -> None:
        """Add a standby of two members, which is as synchronous as its source once it is promoted."""
        spec = {"numberOfInstances": 2, "enableConnectionPooler": False, "standby": {"standby_host": NAME}}
        manifest = {**manifest_of(STANDBY), "spec": merged(self.cluster.resource["spec"], spec)}
        self.place.api.call("POST", self.place.resources, manifest)
        self.clusters.append(Cluster(self.place.api, STANDBY))


def new_scene(
    cleanup: contextlib.ExitStack, fields: Mapping[str, Any], *, release: str, production: bool, limited: bool = False
) -> Scene:
    """Start the cluster of ``pgherd create``, or the production example, with these fields in its ``spec``.

    ``limited`` enforces the sizes of claims.
    The platform does not watch :mod:`tests.support.safety.invariants`, which a lost volume breaks by itself.
    """
    has_bucket = production or ON_KUBERNETES
    place = cleanup.enter_context(_platform(release, has_bucket=has_bucket, limited=limited))
    place.operator.start()
    manifest = yaml.safe_load(pgherd(place, "create", NAME, "--dry-run").stdout)
    # The platform deletes the cluster with its namespace.
    unprotected = merged(example("production"), {"deletionProtection": False})
    manifest["spec"] = merged(unprotected if production else manifest["spec"], fields)
    archived_wal = partial(wal_in_folder, Path(place.home, "archives"))
    if has_bucket:
        endpoint = cleanup.enter_context(Servers(place.own_address)).variables("s3", "")["AWS_ENDPOINT"]
        place.api.call("POST", f"{place.core}/secrets", {"metadata": {"name": SECRET}, "stringData": S3_KEYS})
        bucket = {"destination": f"s3://{BUCKET}", "secretName": SECRET, "endpoint": endpoint}
        manifest = merged(manifest, {"spec": {"backup": bucket}})
        archived_wal = partial(wal_in_bucket, s3_client(endpoint), BUCKET)
    place.api.call("POST", place.resources, manifest)
    clusters = [Cluster(place.api, NAME)]
    clusters[0].wait_settled(members=3)
    made = Scene(place, clusters, Writer(clusters), archived_wal, cleanup)
    cleanup.enter_context(made.writer.running())
    made.writer.progress(1)
    return made


def _platform(release: str, *, has_bucket: bool, limited: bool) -> contextlib.AbstractContextManager[Platform]:
    if ON_KUBERNETES:
        assert not release, "only localkube runs a release"
        return kubernetes_platform.platform({})
    folder = {} if has_bucket else {"aws_or_gcp": {"wal_s3_bucket": "on-this-machine"}}
    return localkube_platform.platform(folder, release=release, limited=limited)
