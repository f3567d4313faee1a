"""Reads the parameters of a running server."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from typing import NamedTuple

import msgspec

from pgherd.client.queries import json_script
from pgherd.client.session import Session
from pgherd.client.views.members import Members
from pgherd.errors import PgherdError
from pgherd.facts.unknown import Unknown

TIMEOUT = 10.0
# The session sets nothing that would hide a value of the server. A session at a socket shows 0 for the TCP parameters.
QUERY = """
SET search_path = pg_catalog;
SELECT json_object_agg(lower(name), json_build_array(
    CASE WHEN name ~ '^(tcp_|search_path)' THEN concat(reset_val, unit) ELSE current_setting(name) END,
    CASE WHEN sourcefile LIKE '%/postgresql.auto.conf' THEN 'ALTER SYSTEM'
         WHEN source = 'session' THEN CASE reset_val WHEN boot_val THEN 'default' ELSE 'configuration file' END
         ELSE source END))
FROM pg_settings WHERE source <> 'client' AND context <> 'internal';
"""


class RunningValue(NamedTuple):
    """``source`` is that of ``pg_settings``, or ``ALTER SYSTEM``."""

    value: str
    source: str


async def running_parameters(session: Session, members: Members) -> Mapping[str, RunningValue] | Unknown:
    """Return the leader's parameters by lower-case name."""
    if members.leader is None:
        return Unknown("the cluster has no leader")
    try:
        async with asyncio.timeout(TIMEOUT):
            (value,) = await json_script(session, members.leader.name, (members.superuser, "postgres"), QUERY, "")
    except TimeoutError:
        return Unknown(f"{members.leader.name} does not answer")
    except PgherdError as error:
        return Unknown(str(error))
    return msgspec.json.decode(value, type=dict[str, RunningValue])
