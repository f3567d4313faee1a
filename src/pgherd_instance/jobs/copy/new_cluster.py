"""Creates the empty cluster of the new version, with the settings that must match the old one."""

from __future__ import annotations

import re
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

from pgherd_instance.config import output_plugins
from pgherd_instance.generations import timelines
from pgherd_instance.postgres import sessions, upgrade_cost
from pgherd_instance.postgres.data_directory import delete_scratch
from pgherd_instance.postgres.private_settings import installed
from pgherd_instance.postgres.programs import InstanceLayout, run
from pgherd_instance.postgres.sessions import Session, value
from pgherd_instance.system import cached_configuration
from pgherd_instance.system.errors import InstanceError

TEMPLATE = "SELECT pg_catalog.row_to_json(d) FROM pg_catalog.pg_database AS d WHERE datname = 'template0'"
PLUGINS = "SELECT ARRAY(SELECT plugin::pg_catalog.text FROM pg_catalog.pg_replication_slots WHERE plugin IS NOT NULL)"
ORIGINS = """
SELECT coalesce(pg_catalog.current_setting('max_active_replication_origins', true),
                pg_catalog.current_setting('max_replication_slots'))
FROM pg_catalog.pg_replication_origin LIMIT 1
"""
"""The limit of replication origins, if any exist. It has had its own parameter since version 18."""
PROVIDERS = {"c": "libc", "i": "icu", "b": "builtin"}
LIMITS = (
    "max_connections", "max_locks_per_transaction", "max_prepared_transactions", "max_replication_slots",
    "max_wal_senders", "max_worker_processes", "wal_level",
)  # fmt: skip


def create_cluster(
    layout: InstanceLayout, target: str, conninfo: str, unused_timeline: Callable[[str], int] = timelines.unused
) -> None:
    """Create ``layout.new``, compatible with the server at ``conninfo``. ``unused_timeline`` is asked last.

    :raises InstanceError: ``initdb`` failed.
    """
    delete_scratch(layout.new)
    with sessions.connect(conninfo) as server:
        options = initdb_options(server, int(target))
        configuration = settings(server, layout, target)
    began = time.monotonic()
    made = run(layout, [layout.program(target, "initdb"), "-D", str(layout.new), *options])
    if made.returncode:
        complaint = (made.stderr.strip().splitlines() or ["no message"])[-1]
        raise InstanceError(f"initdb of PostgreSQL {target}: {complaint}")
    upgrade_cost.record_initdb(layout, time.monotonic() - began)
    with (layout.new / "postgresql.conf").open("a") as stream:
        stream.write(configuration)
    cached_configuration.copy(layout.data, layout.new)
    # Doing this now adds no downtime. pg_upgrade never lowers the timeline.
    if timeline := unused_timeline(target):
        timelines.begin(layout, layout.new, target, timeline)


def initdb_options(server: Session, target: int) -> list[str]:
    """Return the options for major version ``target``. ``server`` is a superuser connection to the old server."""
    template: dict[str, Any] = value(server, TEMPLATE)
    segment = int(value(server, "SELECT setting FROM pg_catalog.pg_settings WHERE name = 'wal_segment_size'"))
    options = [
        f"--username={server.info.user}",
        "--auth=trust",
        "--no-sync",
        f"--encoding={value(server, 'SHOW server_encoding')}",
        f"--lc-collate={template['datcollate']}",
        f"--lc-ctype={template['datctype']}",
        f"--wal-segsize={segment >> 20}",
    ]
    provider = PROVIDERS[template.get("datlocprovider", "c")]
    if provider != "libc":
        locale = template.get("datlocale") or template.get("daticulocale")
        options += [f"--locale-provider={provider}", f"--{provider}-locale={locale}"]
    if value(server, "SHOW data_checksums") == "on":
        options.append("--data-checksums")
    elif target >= 18:
        options.append("--no-data-checksums")
    return options


def settings(server: Session, layout: InstanceLayout, target: str) -> str:
    """Return lines for postgresql.conf; Patroni adds its own when it starts the server."""
    lines = [f"{name} = '{value(server, f'SHOW {name}')}'" for name in LIMITS]
    if int(target) >= 18 and (origins := value(server, ORIGINS)):
        lines.append(f"max_active_replication_origins = {origins}")
    # pg_upgrade refuses a slot whose plugin the new server does not allow.
    plugins = output_plugins.allowing(layout.bin_dir(target), value(server, PLUGINS))
    lines += [f"{name} = '{setting}'" for name, setting in plugins.items()]
    libraries = ",".join(installed(layout.bin_dir(target), value(server, "SHOW shared_preload_libraries")))
    return "\n".join(["", *lines, f"shared_preload_libraries = '{libraries}'", ""])


def altered(layout: InstanceLayout, target: str) -> Iterator[str]:
    """Yield the lines of postgresql.auto.conf (``ALTER SYSTEM``) that the new version understands."""
    file = layout.data / "postgresql.auto.conf"
    for line in file.read_text().splitlines() if file.exists() else ():
        setting = re.fullmatch(r"([\w.]+) = '(.*)'", line)
        if setting is None:
            continue
        name, value = setting[1], setting[2].replace("''", "'")
        asked = [layout.program(target, "postgres"), "-D", str(layout.new), "-C", name, "-c", f"{name}={value}"]
        if "." in name or not run(layout, asked, Path("/")).returncode:
            yield line
