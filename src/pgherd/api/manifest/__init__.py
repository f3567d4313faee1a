"""Models and validation of the ``postgresql`` and ``PostgresTeam`` resources."""
