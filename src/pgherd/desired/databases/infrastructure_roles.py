"""The infrastructure roles that the configuration and its Secrets define (spec lifecycle 1.11, spec api 4.3).

Three sources, in this order; of two roles with one name the later wins: ``infrastructure_roles_secrets`` (one role
each), the deprecated ``infrastructure_roles_secret_name`` (numbered keys), and after each Secret the ConfigMap of the
same name next to it (role name → YAML, with the password in the Secret). An incomplete definition is skipped and does
not hold the others back. Every definition gives a role or a complaint.

Unlike in the Zalando operator, entries with numbered keys (``template``) work, and reading stops only at the first
missing ``user<N>``.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any

import yaml

from pgherd.api.configuration.operator_configuration import OperatorConfiguration
from pgherd.api.configuration.roles import RoleDefinition
from pgherd.errors import Fault
from pgherd.facts.named_objects import InfrastructureRole
from pgherd.facts.secret import Secret

OPTION = "configuration.kubernetes.infrastructure_roles_secrets"
SUBJECT = "infrastructure roles"

NamedRole = tuple[str, InfrastructureRole]


@dataclass(frozen=True)
class RoleSource:
    """Content of one named Secret, and of the ConfigMap next to it; ``secret`` is None when there is none.

    ``unread`` is the reason why they could not be read.
    """

    secret: Mapping[str, Secret] | None = field(repr=False)
    configmap: Mapping[str, str] | None = None
    unread: str = ""


@dataclass(frozen=True)
class InfrastructureRoles:
    """Roles by name, and an error for each one that is left out; ``unread``: why there may be more."""

    roles: Mapping[str, InfrastructureRole] = field(default_factory=dict)
    complaints: tuple[Fault, ...] = ()
    unread: str = ""


def role_definitions(config: OperatorConfiguration) -> tuple[RoleDefinition, ...]:
    """Return all definitions in the order of reading; each names one Secret in ``secretname``."""
    kubernetes = config.kubernetes
    definitions = [definition for definition in kubernetes.infrastructure_roles_secrets if definition.secretname]
    if kubernetes.infrastructure_roles_secret_name:
        numbered = RoleDefinition(
            secretname=kubernetes.infrastructure_roles_secret_name,
            userkey="user",
            passwordkey="password",
            rolekey="inrole",
            template=True,
        )
        definitions.append(numbered)
    return tuple(definitions)


def infrastructure_roles(config: OperatorConfiguration, sources: Mapping[str, RoleSource]) -> InfrastructureRoles:
    """Return the roles. ``sources``: ``secretname`` of a definition → content of the Secret and its ConfigMap."""
    roles: dict[str, InfrastructureRole] = {}
    complaints = [
        Fault(f"{OPTION}[{index}]", "defines no role: it names no Secret", "add secretname")
        for index, definition in enumerate(config.kubernetes.infrastructure_roles_secrets)
        if not definition.secretname
    ]
    unread: list[str] = []
    for definition in role_definitions(config):
        source = sources.get(definition.secretname, RoleSource(None))
        if source.unread:
            complaints.append(Fault(SUBJECT, f"Secret {definition.secretname} cannot be read: {source.unread}"))
            unread.append(str(complaints[-1]))
            continue
        if source.secret is None:
            fix = "create it, or correct the name in the configuration"
            complaints.append(Fault(SUBJECT, f"Secret {definition.secretname} does not exist", fix))
            continue
        roles.update(_of_definition(definition, source, complaints))
    return InfrastructureRoles(roles, tuple(dict.fromkeys(complaints)), "; ".join(dict.fromkeys(unread)))


def _of_definition(
    definition: RoleDefinition, source: RoleSource, complaints: list[Fault]
) -> Mapping[str, InfrastructureRole]:
    """The roles of one definition; without any there is at least one complaint."""
    complaints_before = len(complaints)
    roles = dict(_of_secret(definition, source.secret or {}, complaints))
    roles.update(_of_configmap(definition, source, complaints))
    if not roles and len(complaints) == complaints_before:
        missing = (
            f"the Secret has no key {definition.userkey}1"
            if definition.template
            else "the configuration names no userkey and no defaultuservalue"
        )
        problem = (
            f"Secret {definition.secretname} defines none: {missing}, and no ConfigMap of the same name describes one"
        )
        complaints.append(Fault(SUBJECT, problem))
    return roles


def _of_secret(
    definition: RoleDefinition, secret: Mapping[str, Secret], complaints: list[Fault]
) -> Iterator[NamedRole]:
    if definition.template:
        yield from _numbered(definition, secret, complaints)
        return
    if definition.details and definition.details in secret:
        problem = f"Secret {definition.secretname} defines none: its key {definition.details} cannot hold a password"
        complaints.append(Fault(SUBJECT, problem, "leave details out of the configuration"))
        return
    name = _text(secret, definition.userkey) or definition.defaultuservalue
    group = _text(secret, definition.rolekey) or definition.defaultrolevalue
    if not name and not definition.userkey:
        return  # only the ConfigMap next to the Secret defines roles
    yield from _complete(definition, secret, (name, definition.passwordkey, group), complaints)


def _numbered(definition: RoleDefinition, secret: Mapping[str, Secret], complaints: list[Fault]) -> Iterator[NamedRole]:
    number = 1
    while name := _text(secret, f"{definition.userkey}{number}"):
        group = _text(secret, f"{definition.rolekey}{number}") or definition.defaultrolevalue
        yield from _complete(definition, secret, (name, f"{definition.passwordkey}{number}", group), complaints)
        number += 1


def _complete(
    definition: RoleDefinition,
    secret: Mapping[str, Secret],
    entry: tuple[str, str, str],
    complaints: list[Fault],
) -> Iterator[NamedRole]:
    """The role of ``(name, key of the password, group)`` when nothing is missing."""
    name, key, group = entry
    password = secret.get(key)
    if not name or password is None or not password:
        where = f"infrastructure role {name}" if name else "an infrastructure role"
        missing = f"password (key {key or 'not given'})" if name else f"name (key {definition.userkey})"
        complaints.append(Fault(where, f"has no {missing} in Secret {definition.secretname}, so it is not created"))
        return
    yield name, InfrastructureRole(password=password, member_of=(group,) if group else ())


def _of_configmap(definition: RoleDefinition, source: RoleSource, complaints: list[Fault]) -> Iterator[NamedRole]:
    secret = source.secret or {}
    for name, text in sorted((source.configmap or {}).items()):
        where = f"infrastructure role {name}"
        password = secret.get(name)
        if password is None or not password:
            problem = f"is in ConfigMap {definition.secretname} and has no password"
            complaints.append(Fault(where, problem, f"add the key {name} to Secret {definition.secretname}"))
            continue
        try:
            described = yaml.safe_load(text) or {}
            yield name, _described(described, password)
        except (yaml.YAMLError, TypeError, AttributeError):
            problem = f"cannot be read from ConfigMap {definition.secretname}"
            complaints.append(Fault(where, problem, "write YAML with inrole, user_flags, db_parameters and admin_role"))


def _described(described: Mapping[str, Any], password: Secret) -> InfrastructureRole:
    return InfrastructureRole(
        password=password,
        flags=_texts(described.get("user_flags")),
        member_of=_texts(described.get("inrole")),
        admin=str(described.get("admin_role") or ""),
        settings={str(key): str(value) for key, value in (described.get("db_parameters") or {}).items()},
    )


def _texts(value: Any) -> tuple[str, ...]:
    if value is not None and not isinstance(value, list):
        raise TypeError("not a list")
    return tuple(str(item) for item in value or ())


def _text(secret: Mapping[str, Secret], key: str) -> str:
    value = secret.get(key) if key else None
    return value.reveal().strip() if value is not None else ""
