"""Data of another cluster on their way into the data folder of a new one (spec instance 1.16, 1.18).

Invariant: the data folder holds nothing, or whole data of the version that this pod runs. Everything before that
happens in a folder beside it, which a pod that ended meanwhile makes anew.

Data of an older major version are upgraded on the way: they end their recovery with the programs of their own version,
and ``pg_upgrade`` makes them those of the new one. Extensions and statistics follow when clients work already
(:mod:`pgherd_instance.upgrade.finish`).
"""

from __future__ import annotations

import logging
from collections.abc import Mapping
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from psycopg.conninfo import make_conninfo

from pgherd_instance.data import new_data
from pgherd_instance.data.replay import recovered, replay
from pgherd_instance.errors import ConfigurationError, InstanceError
from pgherd_instance.upgrade import journal, new_cluster, obstacles, own_extensions, timelines
from pgherd_instance.upgrade.journal import Journal, Phase
from pgherd_instance.upgrade.pg_upgrade import complaint, pg_upgrade
from pgherd_instance.upgrade.place import Place, major_of, remove, run

logger = logging.getLogger(__name__)

PRELOADED = "shared_preload_libraries"


@dataclass(frozen=True)
class Copy:
    """``place.data`` is the folder of the copy, and ``data`` the one that it will be. ``target``: this pod's major
    version. ``libraries``: what its server preloads."""

    place: Place
    data: Path
    target: str
    libraries: str

    @classmethod
    def beginning(cls, patroni: Mapping[str, Any], data: Path) -> Copy:
        """``patroni``: the content of patroni.yml. Something of an earlier try may be there."""
        place = replace(Place.configured(patroni), data=new_data.unfinished(data))
        remove(place.new)
        postgresql = patroni["postgresql"]
        target = Path(postgresql["bin_dir"]).parent.name
        return cls(place, data, target, postgresql.get("parameters", {}).get(PRELOADED, ""))

    def require(self, source: str) -> None:
        """Raises ConfigurationError when data of the major version ``source`` cannot become this pod's."""
        subject = "spec.postgresql.version"
        if int(source) > int(self.target):
            problem = f"is {self.target}, and the source has data of PostgreSQL {source}, which never go back"
            raise ConfigurationError(subject, problem, f'set it to "{source}"')
        if source != self.target and not self.place.has(source):
            problem = f"is {self.target}, and this pod lacks PostgreSQL {source}, which the source has"
            raise ConfigurationError(subject, problem, f'set it to "{source}" for the clone, and upgrade the clone')

    def end_recovery(self, settings: Mapping[str, str], environment: Mapping[str, str]) -> None:
        """Afterwards the data are at rest, and of this pod's version.

        ``settings`` say where recovery ends; ``environment`` is what its restore command sees.

        :raises InstanceError: the recovery or the upgrade failed.
        """
        source = major_of(self.place.data)
        if source == self.target:
            replay(self.place.data, self._programs(source), settings, environment)
            if timeline := timelines.unused(self.target, environment):
                timelines.separate(self.place, self.place.data, self.target, timeline)
            return
        self.upgrade(settings, environment)
        journal.write(self.place, Journal(Phase.FINISH, source, self.target))

    def upgrade(self, settings: Mapping[str, str], environment: Mapping[str, str]) -> None:
        """As :meth:`end_recovery`, for data of an older version. Extensions and statistics are left to the caller."""
        source = major_of(self.place.data)
        self._make_new(source, settings, environment)
        upgraded = pg_upgrade(self.place, source, self.target)
        if upgraded.returncode:
            raise InstanceError(f"{complaint(upgraded)}. {_way_around(source)}")
        logger.info("the data of PostgreSQL %s have become those of %s", source, self.target)
        remove(self.place.data)
        self.place.new.rename(self.place.data)

    def complete(self) -> None:
        """The copy becomes the data folder, which is empty."""
        new_data.complete(self.data)

    def _make_new(self, source: str, settings: Mapping[str, str], environment: Mapping[str, str]) -> None:
        """End the recovery, ask the former server everything, and make the empty cluster of the new version."""
        place, libraries = self.place, new_cluster.loadable(self.place, source, self.libraries)
        with recovered(place.data, self._programs(source), {**settings, PRELOADED: libraries}, environment) as socket:
            conninfo = make_conninfo(host=socket, user=place.superuser.name, dbname="postgres")
            share = run(place, [place.program(self.target, "pg_config"), "--sharedir"]).stdout.strip()
            own_extensions.drop(conninfo, Path(share) / "extension")
            problems = [*map(str, obstacles.find(conninfo, self.target, Path(share) / "extension"))]
            if problems:
                complaints = "; ".join(problems)
                raise InstanceError(
                    f"PostgreSQL {self.target} cannot take the data: {complaints}. {_way_around(source)}"
                )
            new_cluster.make(place, self.target, conninfo)
        # pg_upgrade starts both servers with their own files, and those of the source speak of its machine.
        (place.data / "postgresql.conf").write_text(f"{PRELOADED} = '{libraries}'\n")
        (place.data / "pg_hba.conf").write_text("local all all trust\n")
        altered = new_cluster.altered(place, self.target)
        (place.new / "postgresql.auto.conf").write_text("".join(f"{line}\n" for line in altered))

    def _programs(self, major: str) -> Path:
        return Path(self.place.program(major, "postgres")).parent


def _way_around(source: str) -> str:
    return f'Or set spec.postgresql.version to "{source}" for the clone, and upgrade the clone afterwards'
