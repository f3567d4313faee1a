"""Adds the fix to a refusal of the API server."""

from __future__ import annotations

import re

from pgherd.errors import Forbidden

USER_ROLES = "an administrator can add clusters to the roles view, edit and admin, with the chart's value "
USER_ROLES += "rbac.createAggregateClusterRoles=true"
_OF_USER_ROLES = re.compile(r'cannot \w+ resource "(postgresqls|postgresoperations)" .* in the namespace')


def explained(refusal: object) -> str:
    """The text of a refusal, with a fix unless it has one. Only authorization gets one, unlike quotas and webhooks."""
    text = str(refusal)
    if "To fix: " in text or " cannot " not in text or " resource " not in text:
        return text
    if _OF_USER_ROLES.search(text):
        return f"{text}. To fix: check the namespace, and ask for this permission; {USER_ROLES}"
    if "at the cluster scope" in text:
        return f"{text}. To fix: ask an administrator for this permission, which no role in a namespace gives"
    return f"{text}. To fix: ask an administrator for this permission"


def with_fix(refusal: Forbidden) -> Forbidden:
    """The same error with the text of :func:`explained`."""
    return type(refusal)(explained(refusal), code=refusal.code, reason=refusal.reason)
