"""Options of a role: the source of its password, its memberships and its settings."""

from __future__ import annotations

from pydantic import Field

from pgherd.api.base import ApiModel
from pgherd.api.manifest.transfer import SecretName
from pgherd.api.types import StringMap


class PasswordSource(ApiModel):
    """One key of a Secret in the same namespace."""

    name: SecretName
    """Name of the Secret. It needs no labels, and pgherd never changes it."""
    key: str
    """Key whose value is the password."""


class UserOptions(ApiModel):
    """Options of one role. Removing a membership or a setting from here also removes it from the role."""

    password_from: PasswordSource | None = Field(default=None, alias="passwordFrom")
    """Your own Secret with the password. pgherd copies it into the role's usual Secret, follows its changes, and does
    not rotate the role. A new role waits for it.
    """
    member_of: list[str] | None = Field(default=None, alias="memberOf")
    """Roles whose privileges this role gets, such as `pg_monitor`."""
    admin_of: list[str] | None = Field(default=None, alias="adminOf")
    """Like `memberOf`, and this role may also grant them to others (`WITH ADMIN OPTION`)."""
    settings: StringMap | None = None
    """Parameters for the role's new sessions in all databases, such as `search_path`."""

    @property
    def groups(self) -> tuple[str, ...]:
        return (*(self.member_of or ()), *(self.admin_of or ()))
