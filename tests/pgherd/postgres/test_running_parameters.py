"""The console's Configuration page lists the values of the running server."""

from __future__ import annotations

from pgherd.client.views.configuration_table import HIDDEN, of_server
from pgherd.client.views.parameters import QUERY, RunningValue
from pgherd.postgres.connection import Connection


async def test_each_parameter_has_its_running_value_and_origin(conn: Connection) -> None:
    cursor = await conn.execute(QUERY)
    cursor.nextset()
    ((values,),) = await cursor.fetchall()
    running = {name: RunningValue(*row) for name, row in values.items()}
    running["primary_conninfo"] = RunningValue("password=s3cret", "ALTER SYSTEM")
    listed = {one.path: (one.value, one.origin) for one in of_server({"Work_Mem": "64M", "fsync": "false"}, running)}
    assert listed["shared_preload_libraries"] == ("pg_stat_statements", "image or Patroni")
    assert listed["shared_buffers"][0].endswith("MB")
    assert listed["fsync"] == ("off", "manifest")
    assert listed["work_mem"] == ("4MB", "PostgreSQL's default")
    assert listed["primary_conninfo"] == (HIDDEN, "ALTER SYSTEM")
    assert "geqo" not in listed
