"""Finds the steps that take access away from a role. They do not disturb the servers, but clients notice them."""

from __future__ import annotations

from pgherd.plan.databases.access_steps import AdmitGuests, DropPrivileges, RevokePrivileges
from pgherd.plan.databases.sql_steps import AlterRole, DropRole, RetireLogin, RevokeMembership
from pgherd.plan.steps import Step

NO_LOGIN = "A role can no longer log in."
REVOKED = "Privileges are revoked."


def lost_access(step: Step) -> str:
    """Return a sentence on the access that the step takes away, or an empty string."""
    match step:
        case RetireLogin() | DropRole():
            return NO_LOGIN
        case AlterRole(flags=flags) if any(flag.startswith("NO") for flag in flags):
            return NO_LOGIN if "NOLOGIN" in flags else REVOKED
        case AdmitGuests(revoked=roles) if roles:
            return REVOKED
        case RevokePrivileges() | DropPrivileges() | RevokeMembership():
            return REVOKED
    return ""
