"""An import into a cluster that does not exist yet. The source is checked from this machine."""

from __future__ import annotations

import asyncio
import math
import secrets
import shlex
from collections.abc import Mapping
from functools import partial
from typing import Any
from urllib.parse import urlsplit

import msgspec

from pgherd.api.types import POSTGRES_VERSIONS, PREVIEW_VERSIONS
from pgherd.cli import output
from pgherd.cli.invocation import confirm
from pgherd.cli.polling import is_ready, on_interrupt, report_until, time_limit
from pgherd.cli.transfer import differences
from pgherd.cli.transfer.options import TransferOptions, require_no_obstacles
from pgherd.client.manifests.apply import as_new, send
from pgherd.client.manifests.line_numbers import Document
from pgherd.client.manifests.validation import validate_object
from pgherd.client.manifests.yaml_text import dump
from pgherd.client.session import Session
from pgherd.client.settings import readable
from pgherd.client.transfers import applications
from pgherd.client.transfers.validation import request_for
from pgherd.desired.names import expand
from pgherd.desired.redirect import Route, logins
from pgherd.errors import PgherdError
from pgherd.facts.secret import Secret
from pgherd_instance.jobs.transfer.check import survey
from pgherd_instance.system.errors import InstanceError

STABLE = [version for version in POSTGRES_VERSIONS if int(version) >= 14 and version not in PREVIEW_VERSIONS]
"""Versions that an import keeps. Older ones lack some of its features, such as a limit on the rate."""
GIB = 2**30
ROOM = 2
"""The volume has this many times the databases' size."""
FOR_WAL = 2 * GIB
"""Further bytes of the volume."""
AT_LEAST = {
    "max_connections": 100,
    "max_locks_per_transaction": 64,
    "max_prepared_transactions": 0,
    "max_wal_senders": 10,
    "max_worker_processes": 8,
}
"""A standby needs at least the source's value of these parameters. These are the cluster's defaults."""
STANDBY = """\
# 1. Create a role for replication. It also needs a line in the source's pg_hba.conf:
#    host replication {role} POD_NETWORK scram-sha-256
REPLICATION_PASSWORD=$(openssl rand -hex 24)
echo "CREATE ROLE {role} REPLICATION LOGIN PASSWORD '$REPLICATION_PASSWORD'" | psql -v ON_ERROR_STOP=1 {url}

# 2. Store both passwords. PGPASSWORD must be that of postgres.
printf %s "$PGPASSWORD" | kubectl -n {namespace} create secret generic {superuser_secret} \\
  --from-literal=username=postgres --from-file=password=/dev/stdin
printf %s "$REPLICATION_PASSWORD" | kubectl -n {namespace} create secret generic {replication_secret} \\
  --from-literal=username={role} --from-file=password=/dev/stdin

# 3. Create the standby.
kubectl -n {namespace} apply -f - <<'END'
{manifest}END

# 4. When it has caught up, stop the applications, shut the source down, and run:
#    pgherd -n {namespace} promote {name}
"""


async def create(session: Session, name: str, options: TransferOptions, url: Secret) -> list[str] | None:
    """Check the source and create a fitting cluster. Return the printed notes, or None if no cluster was wanted."""
    fields = options.edit.applied_to({})
    is_standby = fields.get("method") == "standby"
    fields |= {"method": "dump"} if is_standby else {}
    request = request_for("import", secrets.token_hex(4), {**fields, "secretName": "none"})
    apps = await applications.secrets_of(session, name, options.app_secrets)
    route = partial(Route.of, "import", session.namespace, name, url)
    app_logins = tuple(login for one in apps for login in logins(one, route({})))
    request = msgspec.structs.replace(request, url=url.reveal(), logins=app_logins)
    try:
        source = await asyncio.to_thread(survey.run, request)
    except InstanceError as error:
        if "password authentication failed" in str(error):
            raise PgherdError(f"{error}. To fix: correct the user or the password") from None
        fix = "correct the URL. If only pods reach the source, adjust this manifest, pass it to pgherd apply -f"
        example = dump(_manifest(name, STABLE[-1], 8 * GIB, {}))
        raise PgherdError(f"{error}. To fix: {fix}, and repeat this command:\n{example}") from None
    if is_standby:
        output.block(await _standby_steps(session, name, options.url, source))
        return None
    moved = source.result.databases
    obstacles, notes, _ = applications.review(apps if moved else (), route(moved), name, source.result.staying)
    if not source.no_standby and str(source.major) in STABLE:
        notes.append("physical replication is possible too: --method standby prints the steps")
    require_no_obstacles(name, options, [*source.result.obstacles, *obstacles], [*source.result.notes, *notes])
    manifest = _for_import(name, source, way_back=_may_go_back(options))
    await _require_valid(session, manifest)
    output.say(f"{name} does not exist, so the import creates it:")
    output.block(dump(manifest))
    if options.mode == "check":
        differences.print_all(source.result.differences or (), request.accepted, "add {} to the command")
        output.say("no obstacles at the source; its extensions and locales are checked when the cluster exists")
        return None
    question = f"Create {session.namespace}/{name} on {session.server}, and start the import?"
    confirm(f"{question} The source keeps taking writes.", yes=options.yes)
    await send(session.kube, as_new({**manifest, "metadata": {"name": name, "namespace": session.namespace}}))
    async with time_limit(options.timeout):
        with on_interrupt(f"{name} starts without this command; repeat the command to start the import"):
            await report_until(session, name, partial(is_ready, session, name))
    return [*source.result.notes, *notes]


def _may_go_back(options: TransferOptions) -> bool:
    """True unless the way back is ruled out. Preparing the cluster for it later would restart its members."""
    given = options.edit.values
    return given.get("wayBack", True) is not None and given.get("method") != "dump"


async def _require_valid(session: Session, manifest: Mapping[str, Any]) -> None:
    if faults := validate_object(Document(manifest, {}), await readable(session)).faults:
        raise PgherdError(f"cannot create the cluster: {faults[0]}")


def _for_import(name: str, source: survey.Survey, *, way_back: bool) -> dict[str, Any]:
    """Keep the source's version if it is supported, because the applications are known to work with it."""
    is_kept = str(source.major) in (*STABLE, *PREVIEW_VERSIONS)
    if not is_kept and source.major > int(STABLE[-1]):
        raise PgherdError(f"the source runs PostgreSQL {source.major}. To fix: use a newer release of pgherd")
    count = len(source.result.databases)
    # One worker and one slot per database, two for the copies, and room for the launcher, extensions and replicas.
    needed = {"max_logical_replication_workers": (count + 2, 4), "max_worker_processes": (count + 6, 8)}
    needed |= dict.fromkeys(("max_replication_slots", "max_wal_senders"), (count + 6, 10))
    version = str(source.major) if is_kept else STABLE[-1]
    if int(version) >= 18:
        needed["max_active_replication_origins"] = (count + 2, 10)
    parameters = {key: str(value) for key, (value, default) in needed.items() if value > default}
    if source.takes_turns and int(version) < 16:
        parameters["wal_retrieve_retry_interval"] = "500ms"  # each subscription waits this long for its turn
    size = sum(source.sizes.get(database, 0) for database in source.result.databases)
    return _manifest(name, version, size, parameters | ({"wal_level": "logical"} if way_back else {}))


def _manifest(name: str, version: str, size: int, parameters: Mapping[str, str]) -> dict[str, Any]:
    spec = {
        "teamId": name.partition("-")[0],
        "numberOfInstances": 2,
        "volume": {"size": f"{math.ceil((ROOM * size + FOR_WAL) / GIB)}Gi"},
        "postgresql": {"version": version, **({"parameters": dict(parameters)} if parameters else {})},
    }
    return {"apiVersion": "acid.zalan.do/v1", "kind": "postgresql", "metadata": {"name": name}, "spec": spec}


async def _standby_steps(session: Session, name: str, url: str, source: survey.Survey) -> str:
    """Return a shell script. Raises PgherdError if the source cannot have a standby."""
    if reason := source.no_standby or (str(source.major) not in STABLE and f"it needs one of {', '.join(STABLE)}"):
        raise PgherdError(f"a standby is not possible: {reason}. To fix: omit --method")
    config = await readable(session)
    parts = urlsplit(url)
    parameters = {key: source.settings[key] for key, default in AT_LEAST.items() if int(source.settings[key]) > default}
    manifest = _manifest(name, str(source.major), sum(source.sizes.values()), parameters)
    manifest["spec"]["standby"] = {"standby_host": parts.hostname, "standby_port": str(parts.port or 5432)}
    await _require_valid(session, manifest)
    secret = partial(
        expand, config.kubernetes.secret_name_template, cluster=name, tprkind="postgresql", tprgroup="acid.zalan.do"
    )
    role = config.users.replication_username
    names = {
        "superuser_secret": secret(username="postgres"),
        "replication_secret": secret(username=role.replace("_", "-")),
    }
    place = {"name": name, "namespace": session.namespace}
    return STANDBY.format(role=role, url=shlex.quote(url), manifest=dump(manifest), **names, **place)
