"""Finds what ties an assigned database and its owner to other roles, and the SQL that ends those ties.

pgherd does not run that SQL, because no manifest has declared these memberships and objects to be the tenant's.
"""

from __future__ import annotations

from collections.abc import Iterator

from pgherd.desired.tenants.offer import Offer
from pgherd.facts.databases.ownership import OtherOwner, OwnedRole, Ownership, RoleGrant
from pgjobs.sql_quoting import readable_identifier

_LONGEST_SQL = 600
"""Characters. The status shortens long messages, which must not cut a statement."""


def obstacle_to_hand_over(offer: Offer, ownership: Ownership, database: str) -> tuple[str, str] | None:
    """Return why the owner's password would give more than the database, or would not be the only way in, and a fix."""
    owner = ownership.databases[database].owner
    role = ownership.roles[owner]
    if role.powers:
        problem = f"has {role.powers[0]}"
    elif role.groups:
        problem = f"has a membership in {role.groups[0].group}"
    elif members := _members(offer, role):
        problem = f"has the member {members[0].member}, which would keep its access"
    else:
        return None
    if "SUPERUSER" in role.powers:
        return problem, f"{offer.its_owner} must change that, or spec.tenants.assign"

    others = ownership.databases[database].other_owners
    flags = [f"ALTER ROLE {readable_identifier(owner)} NO{flag};" for flag in role.powers]
    grants = (*_members(offer, role), *role.groups)
    return problem, _fix(offer, database, [*_reassignments(owner, others), *flags, *map(_revocation, grants)])


def remaining_ties(offer: Offer, ownership: Ownership, database: str) -> str:
    """Describe the objects and the members of other roles in a database that is served; empty if there are none."""
    if not offer.assignee(database):
        return ""
    owner, others = ownership.databases[database].owner, ownership.databases[database].other_owners
    members = _members(offer, ownership.roles[owner])
    problems = [f"objects of role {one.role} are not this login's" for one in others[:1]]
    problems += [f"role {one.member} has access as a member of {owner}" for one in members[:1]]
    statements = [*_reassignments(owner, others), *map(_revocation, members)]
    return f"{', and '.join(problems)}. To fix: {_fix(offer, database, statements)}" if problems else ""


def _members(offer: Offer, role: OwnedRole) -> list[RoleGrant]:
    return [grant for grant in role.members if grant.member not in offer.administrators]


def _reassignments(owner: str, others: tuple[OtherOwner, ...]) -> Iterator[str]:
    """Yield the SQL that gives each role's objects to the owner.

    ``REASSIGN OWNED`` also takes the role's own databases, so they are given back.
    """
    for other in others:
        role = readable_identifier(other.role)
        returns = (f" ALTER DATABASE {readable_identifier(name)} OWNER TO {role};" for name in other.databases)
        yield f"REASSIGN OWNED BY {role} TO {readable_identifier(owner)};{''.join(returns)}"


def _revocation(grant: RoleGrant) -> str:
    grantor = f" GRANTED BY {readable_identifier(grant.grantor)}" if grant.grantor else ""
    return f"REVOKE {readable_identifier(grant.group)} FROM {readable_identifier(grant.member)}{grantor};"


def _fix(offer: Offer, database: str, statements: list[str]) -> str:
    """List the statements that fit. The next message has the others."""
    text = ""
    for statement in statements:
        if len(text) + len(statement) < _LONGEST_SQL:
            text += f" {statement}"
    if not text:
        return f"{offer.its_owner} must give its objects to the owner of database {database}"
    return f"{offer.its_owner} must run in database {database}:{text}"
