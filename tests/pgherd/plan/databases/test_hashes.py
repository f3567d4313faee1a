"""An adopted cluster keeps the kinds of its password hashes until its manifest chooses one."""

from __future__ import annotations

from dataclasses import replace

import pytest

from pgherd.desired.databases.roles import desired_roles
from pgherd.facts.databases.catalogs import Catalogs, RoleFacts
from pgherd.facts.databases.verifiers import MD5, SCRAM
from pgherd.facts.records.inheritance import NOTHING_INHERITED, Inheritance
from pgherd.forecast.databases import verifier
from pgherd.plan.databases.roles import role_changes
from pgherd.plan.databases.sql_steps import AlterRole, CreateRole
from tests.pgherd.desired.contexts import context, manifest

ADOPTED = Inheritance(is_recorded=True)


def written(stored: dict[str, str], inherited: Inheritance, asked: str = "", wrong: str = "") -> dict[str, str]:
    """Return role → method of each password that is written. The role ``wrong`` has another one than its Secret."""
    parameters = {"password_encryption": asked} if asked else {}
    resource = manifest(users={"app": []}, postgresql={"version": "17", "parameters": parameters})
    roles = desired_roles(replace(context(resource), inherited=inherited))
    existing = {
        name: RoleFacts(name, roles.roles[name].flags, verifier=verifier(method), password_fits=name != wrong)
        for name, method in stored.items()
    }
    steps = role_changes(roles, Catalogs(server_version=170000, roles=existing))
    return {step.role: step.method for step in steps if isinstance(step, AlterRole | CreateRole)}


def test_no_hash_changes() -> None:
    assert written({"postgres": MD5, "standby": SCRAM, "app": MD5}, ADOPTED) == {}


@pytest.mark.parametrize("method", [MD5, SCRAM])
def test_new_roles_and_passwords_get_the_kind_in_use(method: str) -> None:
    assert written({"postgres": SCRAM, "standby": method}, ADOPTED, wrong="standby") == {
        "standby": method,
        "app": method,
    }


@pytest.mark.parametrize(("inherited", "asked"), [(ADOPTED, SCRAM), (NOTHING_INHERITED, "")])
def test_the_parameter_decides_and_other_clusters_use_scram(inherited: Inheritance, asked: str) -> None:
    stored = {"postgres": MD5, "standby": SCRAM, "app": MD5}
    assert written(stored, inherited, asked) == {"postgres": SCRAM, "app": SCRAM}
