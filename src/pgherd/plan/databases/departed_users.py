"""Disables the logins of users who left their teams. They are restored if the users return (spec lifecycle 4.10).

Invariant: an error in team data locks out few users, and only after two observations. No login is disabled while team
membership is in doubt. None is disabled if most users would be affected at once, because the list is then probably
broken. Otherwise, at most :data:`PER_HOUR` logins per cluster are disabled in an hour.

These limits do not apply to a user who is removed from a ``PostgresTeam``, provided that the object still names the
team and no Teams API is used. That login is disabled immediately.

pgherd marks the role of each team member in the database. Manually created roles are therefore never affected, and the
operator keeps no state (spec lifecycle W-07, W-33).
"""

from __future__ import annotations

from collections.abc import Iterator
from datetime import timedelta

from pgherd.desired.databases.removal import KEEP, action, named_roles
from pgherd.desired.databases.teams import LEFT, TEAM
from pgherd.facts.databases.catalogs import Catalogs, RoleFacts
from pgherd.plan.cluster import Cluster
from pgherd.plan.databases.sql_steps import RetireLogin
from pgherd.plan.plan import Blocked
from pgherd.plan.steps import Step
from pgjobs.values import format_time, parse_time

PER_HOUR = 5
RECHECK = 310.0
"""Seconds; slightly longer than the interval at which teams are read (:mod:`pgherd.observe.teams`)."""


def plan_departed_users(cluster: Cluster) -> Iterator[Step | Blocked]:
    """Disable the logins of users who are no longer in any team of this cluster."""
    catalogs, options = cluster.observed.catalogs, cluster.config.teams_api
    is_kept = action(cluster.context, "roles") == KEEP and not options.enable_team_member_deprecation
    if is_kept or not isinstance(catalogs, Catalogs):
        return
    members = [role for role in catalogs.roles.values() if TEAM in role.settings and "LOGIN" in role.flags]
    staying = named_roles(cluster.context).union(cluster.roles.roles)
    leaving = [role for role in members if role.name not in staying]
    if not leaving:
        return
    teams = cluster.context.teams
    if teams.doubts:
        what = f"disable the login of {_listed(leaving)}"
        yield Blocked(what, "; ".join(teams.doubts), seconds=RECHECK, read_again=True)
        return
    named = frozenset() if teams.asks_api else teams.additional.named
    yield from (_retire(cluster, catalogs, role) for role in leaving if role.settings[TEAM] in named)
    if others := [role for role in leaving if role.settings[TEAM] not in named]:
        yield from _few_at_a_time(cluster, catalogs, others, len(members))


def _few_at_a_time(
    cluster: Cluster, catalogs: Catalogs, leaving: list[RoleFacts], members: int
) -> Iterator[Step | Blocked]:
    """Disable logins within the safety limits. ``members`` is the total number of team members."""
    what = f"disable the login of {_listed(leaving)}"
    if unconfirmed := cluster.context.teams.unconfirmed:
        yield Blocked(what, unconfirmed, seconds=RECHECK, read_again=True)
        return
    if len(leaving) > 1 and 2 * len(leaving) > members:
        why = f"{len(leaving)} of {members} users would be locked out at once; if this is intended, run: "
        yield Blocked(what, f"{why}ALTER ROLE … NOLOGIN", alarm=True)
        return
    now = max(0, PER_HOUR - _in_the_last_hour(cluster, catalogs))
    yield from (_retire(cluster, catalogs, role) for role in leaving[:now])
    if leaving[now:]:
        why = f"at most {PER_HOUR} logins are disabled per hour"
        yield Blocked(f"disable the login of {_listed(leaving[now:])}", why, seconds=RECHECK, read_again=True)


def _retire(cluster: Cluster, catalogs: Catalogs, role: RoleFacts) -> Step:
    options = cluster.config.teams_api
    previous = f"{role.name}{options.role_deletion_suffix if options.enable_team_member_deprecation else ''}"
    return RetireLogin(
        reason=f"{role.name} was in team {role.settings[TEAM]}, and is no longer in any team of this cluster",
        role=role.name,
        name=role.name if catalogs.has_role(previous) or len(previous.encode()) > 63 else previous,
        left_at=format_time(cluster.now),
    )


def _listed(roles: list[RoleFacts]) -> str:
    names = ", ".join(role.name for role in roles[:5])
    return f"{names} and {len(roles) - 5} more" if len(roles) > 5 else names


def _in_the_last_hour(cluster: Cluster, catalogs: Catalogs) -> int:
    """Count the logins disabled in the last hour, using the times stored on their roles."""
    times = [role.settings[LEFT] for role in catalogs.roles.values() if LEFT in role.settings]
    return sum(_age(cluster, left_at) < timedelta(hours=1) for left_at in times)


def _age(cluster: Cluster, left_at: str) -> timedelta:
    """Return the age of a timestamp. An invalid one has age zero, so it counts against the limit."""
    return cluster.now - (parse_time(left_at) or cluster.now)
