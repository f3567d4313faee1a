"""Roles of users: the members of the teams that may use a cluster (spec lifecycle 4.10, spec api 4.1).

They have no password and no Secret. Their logins go through PAM, or are given for an hour by ``pgherd login``.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass

from pgherd.api.configuration.operator_configuration import OperatorConfiguration
from pgherd.facts.objects.teams import AdditionalTeams, TeamMap, Teams

TEAM = "pgherd.team"
"""Role setting that identifies a team role, even after the member has left all teams."""
LEFT = "pgherd.left"
"""Role setting of a departed member: the time at which LOGIN was revoked."""


@dataclass(frozen=True)
class Member:
    """One user with a role, and the team that gives it."""

    name: str
    team: str
    superuser: bool = False


def teams_of(config: OperatorConfiguration, owner: str, additional: AdditionalTeams) -> Mapping[str, bool]:
    """Teams whose members may use a cluster of ``owner`` → whether they are superusers there. The first entry of a
    user counts, so superuser teams come first."""
    options, teams = config.teams_api, dict[str, bool]()
    if options.enable_postgres_team_crd and options.enable_postgres_team_crd_superusers:
        teams.update(dict.fromkeys(_reachable_teams(additional.superuser_teams, owner), True))
    teams.update(dict.fromkeys(options.postgres_superuser_teams, True))
    if options.enable_postgres_team_crd:
        teams.update((team, False) for team in _reachable_teams(additional.teams, owner) if team not in teams)
    if owner:
        teams.setdefault(owner, bool(options.enable_team_superuser))
    return teams


def members_of(config: OperatorConfiguration, owner: str, teams: Teams) -> Iterator[Member]:
    """Every user once, in the order of :func:`teams_of`."""
    known: set[str] = set()
    for team, superuser in teams_of(config, owner, teams.additional).items():
        added = teams.additional.members.get(team, ()) if config.teams_api.enable_postgres_team_crd else ()
        for name in dict.fromkeys((*added, *teams.members.get(team, ()))):
            if name and name not in known:
                known.add(name)
                yield Member(name, team, superuser)


def _reachable_teams(teams: TeamMap, owner: str) -> list[str]:
    """Return the teams reachable from the owner, excluding the owner. Cycles are allowed."""
    reached, ahead = dict[str, None](), [owner]
    while ahead:
        for team in teams.get(ahead.pop(0), ()):
            if team != owner and team not in reached:
                reached[team] = None
                ahead.append(team)
    return list(reached)
