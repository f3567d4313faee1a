apiVersion: acid.zalan.do/v1
kind: PostgresTeam
metadata:
  name: acid-example
spec:
  # Maps a team to additional teams whose members also get login roles in its clusters.
  additionalTeams: {"example": ["example"]}
  # Maps a team to additional teams whose members become superusers in its clusters. Requires the
  # option `enable_postgres_team_crd_superusers`.
  additionalSuperuserTeams: {"example": ["example"]}
  # Maps a team to additional user names. Works without a Teams API, and for teams that it does not
  # know.
  additionalMembers: {"example": ["example"]}
