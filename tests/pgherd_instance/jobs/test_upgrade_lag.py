"""An upgrade gives its replicas time to catch up."""

from __future__ import annotations

import pytest
from psycopg.conninfo import make_conninfo

from pgherd_instance.jobs.cutover.checks import Refused, await_replicas
from tests.support.servers.postgresql_server import SUPERUSER_PASSWORD, running_server

pytestmark = pytest.mark.system


def test_a_replica_that_does_not_stream_is_named_with_a_fix() -> None:
    with running_server(18) as running:
        password = SUPERUSER_PASSWORD.reveal()
        conninfo = make_conninfo(host=running.host, port=running.port, user="postgres", password=password)
        await_replicas(conninfo, [])
        with pytest.raises(Refused, match=r"after 1 s, acid-demo-1 is not streaming\. To fix: try again"):
            await_replicas(conninfo, ["acid-demo-1"], patience=1)
