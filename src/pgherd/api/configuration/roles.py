"""Options for system, team and infrastructure roles (spec api 3.4.2, 3.4.4, 3.4.11, 4.3)."""

from __future__ import annotations

from pgherd.api.base import ApiModel
from pgherd.api.configuration.option import SAME, InCode, OptionSection, option
from pgherd.api.types import StringMap, UInt32


class Users(OptionSection):
    """Section ``users``."""

    super_username: str = option("postgres", schema_default=SAME, fallback=True)
    """Superuser that initdb creates; also the user of the backup job and `POSTGRES_USER` of sidecars. Must differ
    from the user of the pooler.
    """
    replication_username: str = option("standby", schema_default=SAME, fallback=True)
    """Role used for streaming replication and for cloning with pg_basebackup."""
    additional_owner_roles: list[str] = option([])
    """Roles granted to every database owner (owners from `databases` and `_owner` roles of prepared databases). The
    roles must already exist in the image. If an ALTER for an owner fails, the owner role is revoked from each of
    these roles and the ALTER retried.
    """
    enable_password_rotation: bool = option(False)
    """Rotate credentials in the secrets of manifest and prepared-database login roles that do not own a database:
    each rotation creates role `<name><YYMMDD>`.
    """
    password_rotation_interval: UInt32 = option(90, schema_default=SAME, fallback=True)
    """Days between rotations (1 is the shortest useful value)."""
    password_rotation_user_retention: UInt32 = option(180, schema_default=InCode(120), fallback=True)
    """Days after which roles left over from rotation are dropped; checked only when a rotation happens or rotation is
    switched off for a user. Raised to twice the interval (with a warning) if smaller.
    """


class TeamsApi(OptionSection):
    """Section ``teams_api``."""

    enable_teams_api: bool = option(True, missing=False)
    """Ask the Teams API for members of the owning, additional and superuser teams. Command line `-noteamsapi` forces
    false.
    """
    teams_api_url: str = option("https://teams.example.com/api/", schema_default=SAME, fallback=True)
    """Base URL of the Teams API; trailing slashes are cut."""
    team_api_role_configuration: StringMap = option({"log_statement": "all"}, schema_default=SAME, fallback=True)
    """Settings of every team member's role (`ALTER ROLE ... SET`). In a ConfigMap, values with commas or colons need
    quotes.
    """
    enable_team_superuser: bool = option(False)
    """Make members of the owning team superusers."""
    enable_admin_role_for_users: bool = option(True, schema_default=SAME, missing=False)
    """Create manifest roles with `ADMIN <team_admin_role>` so that team members may grant them."""
    team_admin_role: str = option("admin", schema_default=SAME, missing="")
    """Role granted to team members that are not superusers. Empty = none."""
    pam_role_name: str = option("zalandos", schema_default=SAME, fallback=True)
    """Group role of all team members, also passed to Spilo as `HUMAN_ROLE` (drives the pam line in pg_hba)."""
    pam_configuration: str = option(
        "https://info.example.com/oauth2/tokeninfo?access_token= uid realm=/employees",
        schema_default=SAME,
        fallback=True,
    )
    """Passed to Spilo as `PAM_OAUTH2`: token info URL plus PAM module arguments."""
    protected_role_names: list[str] = option(["admin", "cron_admin"], schema_default=SAME, fallback=True)
    """Role names that manifest, infrastructure and team roles must not use; such entries are skipped with a warning.
    """
    postgres_superuser_teams: list[str] = option([])
    """Teams whose members become superusers in every cluster."""
    enable_postgres_team_crd: bool = option(False, schema_default=True)
    """Watch `PostgresTeam` objects and honour additional teams and members. The PostgresTeam CRD must be installed
    first; the operator does not register it.
    """
    enable_postgres_team_crd_superusers: bool = option(False)
    """Honour `additionalSuperuserTeams` as well."""
    enable_team_member_deprecation: bool = option(False)
    """Rename roles of previous team members by appending `role_deletion_suffix`; undo this when the member returns.
    Without it they lose LOGIN too, unless `spec.removal.roles` is `keep`.
    """
    role_deletion_suffix: str = option("_deleted", schema_default=SAME, fallback=True)
    """Suffix used for that renaming."""


class RoleDefinition(ApiModel):
    """Names of the Secret and of the keys in it. All optional; an entry without name or password is skipped later."""

    secretname: str = ""
    """Secret to read, `name` or `namespace/name`. Without namespace: the operator's, then `default`."""
    userkey: str = ""
    """Key in the Secret that holds the role name."""
    passwordkey: str = ""
    """Key that holds the password."""
    rolekey: str = ""
    """Key that holds the name of one role to be member of."""
    defaultuservalue: str = ""
    """Role name to use when the Secret has no `userkey` entry."""
    defaultrolevalue: str = ""
    """Group role to use when the Secret has no `rolekey` entry."""
    details: str = ""
    """Key in the Secret that holds a YAML role description."""
    template: bool = False
    """Treat the keys as numbered prefixes: `user1`, `password1`, `inrole1`, `user2` …"""
