"""The ``PostgresTeam`` resource: who may use the clusters of which team (spec api 4.1)."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Annotated, Any

from pydantic import Field, ValidationError

from pgherd.api.base import ApiModel
from pgherd.api.faults import faults_of
from pgherd.api.identity import subject_of, type_faults
from pgherd.api.manifest.metadata import ObjectMetadata
from pgherd.api.types import WithoutNulls
from pgherd.errors import ManifestError

KIND = "PostgresTeam"
TeamMap = Annotated[dict[str, list[str]], WithoutNulls]


class PostgresTeamSpec(ApiModel):
    """Teams and members in addition to those that the Teams API knows."""

    additional_teams: TeamMap | None = Field(default=None, alias="additionalTeams")
    """Maps a team to additional teams whose members also get login roles in its clusters."""
    additional_superuser_teams: TeamMap | None = Field(default=None, alias="additionalSuperuserTeams")
    """Maps a team to additional teams whose members become superusers in its clusters. Requires the option
    `enable_postgres_team_crd_superusers`.
    """
    additional_members: TeamMap | None = Field(default=None, alias="additionalMembers")
    """Maps a team to additional user names. Works without a Teams API, and for teams that it does not know."""


class PostgresTeam(ApiModel):
    """One object of the kind; all objects together form one map."""

    metadata: ObjectMetadata
    """Standard object metadata."""
    spec: PostgresTeamSpec
    """Teams and members."""


def parse_postgres_team(obj: Mapping[str, Any]) -> PostgresTeam:
    """Read a ``PostgresTeam`` object.

    Raises ManifestError with all errors at once.
    """
    faults = type_faults(obj, KIND) if isinstance(obj, Mapping) else []
    try:
        team = PostgresTeam.model_validate(obj)
    except ValidationError as error:
        raise ManifestError(subject_of(obj, KIND), faults + [fault for _, fault in faults_of(error)]) from None
    if faults:
        raise ManifestError(subject_of(obj, KIND), faults)
    return team
