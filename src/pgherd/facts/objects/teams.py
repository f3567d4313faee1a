"""Team memberships from ``PostgresTeam`` objects and the Teams API (spec api 4.1, 4.2)."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field

from pgherd.facts.objects.view import Part, View

TeamMap = Mapping[str, tuple[str, ...]]
"""Team → further teams, or members."""


class PostgresTeamSpec(Part, frozen=True, kw_only=True):
    """Described in :mod:`pgherd.api.manifest.postgres_team`."""

    additional_teams: dict[str, tuple[str, ...]] = {}
    additional_superuser_teams: dict[str, tuple[str, ...]] = {}
    additional_members: dict[str, tuple[str, ...]] = {}


class PostgresTeam(View, frozen=True, kw_only=True):
    """``acid.zalan.do/v1``."""

    spec: PostgresTeamSpec = PostgresTeamSpec()


@dataclass(frozen=True)
class AdditionalTeams:
    """All ``PostgresTeam`` objects as one."""

    teams: TeamMap = field(default_factory=dict)
    superuser_teams: TeamMap = field(default_factory=dict)
    members: TeamMap = field(default_factory=dict)

    @property
    def named(self) -> frozenset[str]:
        """All teams that occur anywhere."""
        further = (name for teams in (self.teams, self.superuser_teams) for names in teams.values() for name in names)
        return frozenset((*self.teams, *self.superuser_teams, *self.members, *further))

    @classmethod
    def of(cls, objects: Iterable[PostgresTeam]) -> AdditionalTeams:
        """Merge the entries of all objects by team."""
        specs = [found.spec for found in sorted(objects, key=lambda found: found.key)]
        return cls(
            _union(spec.additional_teams for spec in specs),
            _union(spec.additional_superuser_teams for spec in specs),
            _union(spec.additional_members for spec in specs),
        )


def _union(maps: Iterable[TeamMap]) -> TeamMap:
    together: dict[str, dict[str, None]] = {}
    for teams in maps:
        for team, names in teams.items():
            together.setdefault(team, {}).update(dict.fromkeys(names))
    return {team: tuple(names) for team, names in together.items()}


@dataclass(frozen=True)
class Teams:
    """Team memberships known for one cluster.

    ``members``: members by team from the Teams API, or the last known ones if it does not respond. ``doubts``: reasons
    not to revoke logins based on this data; empty once two observations agree. ``unconfirmed``: why a team that no
    ``PostgresTeam`` names may still exist. ``troubles``: warnings about the Teams API, if one is used (``asks_api``).
    """

    additional: AdditionalTeams = field(default_factory=AdditionalTeams)
    members: TeamMap = field(default_factory=dict)
    doubts: tuple[str, ...] = ()
    unconfirmed: str = ""
    troubles: tuple[str, ...] = ()
    asks_api: bool = False
