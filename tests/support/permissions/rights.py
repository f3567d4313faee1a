"""RBAC permissions: those that rules grant, and those that an audit log shows as used.

They are compared as in Kubernetes ("Using RBAC Authorization"): by group, resource with subresource, verb, and by name
if a rule has names.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, NamedTuple

RBAC = "rbac.authorization.k8s.io"


class Right(NamedTuple):
    """One permission. An empty ``name`` means any object in a rule, and no object in a request."""

    group: str
    resource: str
    verb: str
    name: str = ""

    def __str__(self) -> str:
        plural, _, part = self.resource.partition("/")
        whole = f"{plural}.{self.group}" if self.group else plural
        return " ".join(filter(None, (self.verb, whole + (f"/{part}" if part else ""), self.name)))

    def covers(self, used: Right) -> bool:
        """True if a rule with this permission allows that request."""
        return self[:3] == used[:3] and self.name in ("", used.name)


def granted(rules: Iterable[Mapping[str, Any]]) -> set[Right]:
    """Every right in rules of roles."""
    return {
        Right(group, resource, verb, name)
        for rule in rules
        for group in rule["apiGroups"]
        for resource in rule["resources"]
        for verb in rule["verbs"]
        for name in rule.get("resourceNames") or ("",)
    }


@dataclass
class Used:
    """The requested permissions. ``refusals`` holds those that were refused, with their messages."""

    rights: set[Right] = field(default_factory=set)
    refusals: dict[Right, str] = field(default_factory=dict)

    def lacking(self, rights: Iterable[Right]) -> list[str]:
        """Return the requests that none of these permissions allows, without object names."""
        known = list(rights)
        return sorted({str(one) for one in self.rights if not any(right.covers(one) for right in known)})

    def idle(self, rights: Iterable[Right]) -> list[str]:
        """Return the permissions that no request needed."""
        return sorted(str(right) for right in rights if not any(right.covers(one) for one in self.rights))


def used(logs: Sequence[Path], user: str, bound: str = "", since: int = 0) -> Used:
    """Return a user's requests in the audit logs, after their first ``since`` bytes.

    ``bound`` is the role that its role bindings refer to.
    """
    found = Used()
    for event in _events(logs, user, since):
        about, code = event["objectRef"], event.get("responseStatus", {}).get("code", 0)
        verb = event["verb"]
        what = about.get("apiGroup", ""), "/".join(filter(None, (about["resource"], about.get("subresource"))))
        # A create request has no name that a rule could match.
        asked = Right(*what, verb, "" if verb == "create" else about.get("name", ""))
        message = event.get("responseStatus", {}).get("message", "")
        # Other refusals come from admission, such as a terminating namespace or a volume that cannot grow.
        if code == 403 and (f'"{user}" cannot' in message or "attempting to grant" in message):
            found.refusals[asked] = message
            continue
        found.rights.add(asked)
        if verb == "patch" and code == 201:
            # An apply that creates the object needs both permissions.
            found.rights.add(Right(*what, "create"))
        if what == (RBAC, "rolebindings") and verb == "create":
            found.rights.add(Right(RBAC, "clusterroles", "bind", bound))
    # A server that has just started refuses requests until it has read its roles.
    found.refusals = {right: message for right, message in found.refusals.items() if right not in found.rights}
    return found


def _events(logs: Sequence[Path], user: str, since: int) -> Iterator[dict[str, Any]]:
    """Yield the audit events of resource requests."""
    mark = json.dumps(user)
    for log in logs:
        with log.open() as lines:
            lines.seek(since)
            for line in lines:
                # The last line may be incomplete.
                if mark in line and line.endswith("\n"):
                    event = json.loads(line)
                    if event["user"]["username"] == user and "objectRef" in event:
                        yield event
