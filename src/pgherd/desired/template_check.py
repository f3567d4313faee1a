"""The pod that tries a new image, new extensions or new options before any member gets them.

It has a member's image, variables, placement and security settings, but no data, no API token and no labels by which
Services find members. It gets Secrets only to read the archive with a new image. Its name depends on everything that it
tries, so a result is never used for another change.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import asdict
from hashlib import blake2b

from pgherd.desired.annotations import pod_annotations, shared_pod_annotations
from pgherd.desired.context import Context
from pgherd.desired.labels import full_labels
from pgherd.desired.manifest import Manifest, present
from pgherd.desired.owners import child_metadata, controller_reference
from pgherd.desired.patroni.spilo_configuration import compact_json
from pgherd.desired.pods.affinity import node_affinity, tolerations
from pgherd.desired.pods.archive_access import ArchiveAccess, archive_access
from pgherd.desired.pods.bootstrap_environment import jobs_environment
from pgherd.desired.pods.environment import Environment, appended, escaped, user_variable, variable
from pgherd.desired.pods.extensions import extension_containers, extension_volumes, extensions_value
from pgherd.desired.pods.postgres_environment import postgres_environment
from pgherd.desired.pods.security import container_security, pod_security
from pgherd.desired.pods.store import FILE_VARIABLES
from pgherd.desired.version import desired_version, may_upgrade, upgrade_target
from pgherd.facts.extensions import VARIABLE
from pgherd.facts.volumes.volume_layout import VolumeLayout
from pgjobs.image_needs import ARCHIVE_VARIABLE, NEEDS_VARIABLE, Needs
from pgjobs.keys import CHECK_OMISSIONS, GUARDS_SORT_ORDER
from pgjobs.member_settings import RETENTION_VARIABLES
from pgjobs.older_servers import OVERRIDE, refusal, step_back
from pgjobs.server_versions import COLUMN_VERSIONS, ServerVersion
from pgjobs.sort_order import DIFFERS, OLD_LOCALES, SortOrder

CONTAINER = "check"
NAME_SUFFIX = r"-(check|extensions)-[0-9a-f]{8}(-mount|-copy)?"
"""Also matches the pods of earlier releases, so that they are deleted."""
_RESOURCES = {"requests": {"cpu": "100m", "memory": "100Mi"}, "limits": {"cpu": "1", "memory": "1Gi"}}
_SCRATCH = {"scratch": VolumeLayout.MOUNT, "writable-run": "/run", "writable-tmp": "/tmp"}
_NOT_PASSED = ("CLONE_", "STANDBY_", "SSL_", "PGDATA", "PGHOME", "PGLOG", "RW_DIR", "TMPDIR", "PGVERSION")
"""Beginnings of variables that hold credentials, matter only to a bootstrap, or name volumes that this pod lacks."""
_FILES = {"extension": "{}.control", "library": "{}.so"}
_PRELUDE = """
root=$PGHERD_POD_ROOT installed=$PGHERD_POD_ROOT/usr/lib/postgresql note=
programs=$installed/$1/bin
end() { printf %s "$note${note:+${2:+; }}$2" >"$root/dev/termination-log"; exit "$1"; }
"""
_LINK_LOCALES = f"""
locales=$root/usr/lib/locale/locale-archive linked=
if [ "$(readlink "$locales" 2>/dev/null)" = /run/locale-archive ]; then
  for file in "$locales".[0-9]*; do [ ! -f "$file" ] || linked=$file; done
  if [ "${OLD_LOCALES}" = true ] && [ -f "$locales.18" ]; then linked=$locales.18; fi
  [ -z "$linked" ] || ln -sf "$linked" "$root/run/locale-archive"
fi
"""
"""Spilo reaches its locales through a link in ``/run``, which its launch script sets. Here, that directory is empty."""
_COMPARE_VERSIONS = f"""
if [ -n "$PGHERD_WRITER" ]; then
  server=$("$installed/${{PGHERD_WRITER%.*}}/bin/postgres" --version 2>/dev/null)
  server=${{server#*) }}
  server=${{server%%[!0-9.]*}}
  is_before() {{ [ "${{server#*.}}" -lt "${{1#*.}}" ] 2>/dev/null; }}
  if is_before "$PGHERD_OLDEST" && [ "${OVERRIDE}" != "$server" ]; then
    end 1 "{refusal("$server", "$PGHERD_WRITER", "$PGHERD_OLDEST")}"
  fi
  if is_before "$PGHERD_WRITER"; then note="{step_back("$server", "$PGHERD_WRITER")}"; fi
fi
"""
"""This is not left to the image's check, because an image with an older server often has an older check too."""
_COMPARE_ORDERS = f"""
pass() {{
  [ -n "$PGHERD_SORTING" ] || end 0 "$1"
  if [ "${OLD_LOCALES}" = true ] && [ -z "$linked" ] && [ ! -d "$root/opt/pgherd" ] &&
    ! command -v check-image >/dev/null; then
    [ -z "$PGHERD_NEW_LOCALES" ] || end 1 "{DIFFERS} with $PGHERD_NEW_LOCALES, because of {OLD_LOCALES}"
    end 0 "$1${{1:+; }}the sort order was not compared, because Spilo applies {OLD_LOCALES} only in a member"
  fi
  become= data=$root/tmp/sorting
  [ "$(id -u)" != 0 ] || become="setpriv --reuid=postgres --regid=postgres --clear-groups"
  cd / && export LC_ALL=C
  errors=$({{
    $become "$programs/initdb" --no-sync -E UTF8 -A trust "$data" &&
    printf '%s\\n' "$PGHERD_SORTING" | $become "$programs/postgres" --single -F -D "$data" -c huge_pages=off \\
      -c log_min_messages=error -c log_checkpoints=off -c log_line_prefix= -c client_min_messages=error postgres
  }} 2>&1 >/dev/null) && errors=$(printf %s "$errors" | sed -n /ERROR:/p) || errors=${{errors:-the server has failed}}
  different=$($become paste -s -d , "$data/different" 2>/dev/null)
  [ -z "$different" ] || end 1 "{DIFFERS} with $different"
  [ -z "$errors" ] || end 1 "the sort order cannot be compared: $(printf %s "$errors" | head -n 1)"
  end 0 "$1"
}}
"""
"""Ends a check that has passed so far. It needs only PostgreSQL, so it also protects the way back to any image."""
_TRY_IMAGE = """
if [ -n "$COPY_WAL_BUCKET_SCOPE_SUFFIX" ] && ! read-archive --help 2>/dev/null | grep -q -e --copy; then
  end 1 "the image does not support spec.backup.copy"
fi
if command -v check-image >/dev/null; then
  [ -n "$note$PGHERD_SORTING" ] || exec check-image "$@"
  check-image "$@" || exit
  pass "$(cat "$root/dev/termination-log")"
fi
if [ ! -d "$installed" ]; then
  command -v patroni >/dev/null || [ -e "$root/launch.sh" ] || end 1 "the image has neither PostgreSQL nor Patroni"
  end 0 "the image has no check program, and no PostgreSQL in /usr/lib/postgresql"
fi
for major; do [ -x "$installed/$major/bin/postgres" ] || end 1 "the image has no PostgreSQL $major"; done
[ -z "$PGHERD_EXTENSIONS" ] || end 1 "the image does not support spec.extensions"
command -v find >/dev/null || pass "the image has no check program, so only its major versions were compared"
places="$installed/$1 $root/usr/share/postgresql/$1 $root/opt/extensions"
missing=$(printf '%s\\n' "$PGHERD_FILES" | while read -r file need; do
  [ -z "$file" ] || find -L $places -name "$file" 2>/dev/null | grep -q . || printf '%s; ' "$need"
done)
[ -z "$missing" ] || end 1 "$missing"'the image lacks these files'
pass "the image has no check program, so only the names of its files were compared with the data"
"""
PROGRAM = _PRELUDE + _LINK_LOCALES + _COMPARE_VERSIONS + _COMPARE_ORDERS + _TRY_IMAGE
"""Runs the image's check (``pgherd_instance.supervisor.image_check``). Spilo lacks it, so there the
script looks for the files instead. Exit status 1 is a refusal. The termination message has the reason or a warning."""


def postgres_image(ctx: Context) -> str:
    return ctx.postgresql.spec.docker_image or ctx.config.docker_image


def own_libraries(ctx: Context) -> str:
    """Return the libraries that the manifest's parameters load, separated by commas."""
    parameters = ctx.postgresql.spec.postgresql.parameters or {}
    names = ("shared_preload_libraries", "session_preload_libraries")
    return ",".join(value for name, value in parameters.items() if name.lower() in names and value.strip())


def option_variables(ctx: Context) -> dict[str, str]:
    """Return the variables that the operator's configuration gives the check. Raises ManifestError."""
    own = [*map(user_variable, ctx.postgresql.spec.env or ()), *jobs_environment(ctx)]
    # No retention keeps a server from starting.
    unchecked = ("SPILO_CONFIGURATION", VARIABLE, *RETENTION_VARIABLES)
    return {
        entry["name"]: entry.get("value", "")
        for entry in _member_variables(ctx)
        if "valueFrom" not in entry and entry not in own and entry["name"] not in unchecked
    }


def change_digest(ctx: Context) -> str:
    """Identify the desired change. The result does not depend on whether a member runs. Raises ManifestError."""
    return _digest(ctx.uid, postgres_image(ctx), extensions_value(ctx), own_libraries(ctx), option_variables(ctx))


def check_name(ctx: Context, *, image_volumes: bool) -> str:
    """Raises ManifestError."""
    digest = _digest(change_digest(ctx), _majors(ctx), ctx.postgresql.spec.env, pod_security(ctx))
    delivery = ("-mount" if image_volumes else "-copy") if ctx.postgresql.spec.extensions else ""
    return f"{ctx.name}-check-{digest}{delivery}"


def _digest(*parts: object) -> str:
    return blake2b(repr(parts).encode(), digest_size=4).hexdigest()


def _majors(ctx: Context) -> list[str]:
    """Return the version of the data, then those of a possible rollback and of a pending upgrade.

    ``PGVERSION`` stays the same after an upgrade. So if no server runs and the manifest has another version, the data's
    version is unknown, and only extensions are tried with it.
    """
    present_version, target = ctx.server_version or desired_version(ctx), upgrade_target(ctx)
    has_extensions = bool(ctx.postgresql.spec.extensions)
    if not ctx.server_version and present_version != target and not has_extensions:
        return []
    upgrades = has_extensions or (may_upgrade(ctx) and not ctx.is_standby)
    pending = max(present_version, target, key=int) if upgrades else present_version
    majors = (present_version, ctx.rollback_version or present_version, pending)
    return list(dict.fromkeys(majors))


def _member_variables(ctx: Context, secrets: Sequence[Manifest] = ()) -> Environment:
    """Of the variables from other objects, only ``secrets`` are kept. The order stays, because of ``$(NAME)``."""
    return [
        entry
        for entry in postgres_environment(ctx)
        if not entry["name"].startswith((*_NOT_PASSED, *FILE_VARIABLES))
        and (entry.get("valueFrom", {}).keys() <= {"fieldRef"} or entry in secrets)
    ]


def _variables(ctx: Context, needs: Needs, access: ArchiveAccess) -> Environment:
    files = (
        f"{_FILES[need.kind].format(need.name)} {need}"
        for need in needs.entries
        if need.kind in _FILES and not need.optional
    )
    own = [
        variable("PGHERD_LIBRARIES", own_libraries(ctx)),
        variable(NEEDS_VARIABLE, compact_json([asdict(need) for need in needs.entries])),
        variable("PGHERD_FILES", "\n".join(" ".join(line.split()) for line in files)),
        variable("PGVERSION", max(_majors(ctx), key=int, default="")),
        *_version_variables(needs.writer),
        *_order_variables(needs.orders),
        *([variable(ARCHIVE_VARIABLE, needs.archive.value)] if needs.archive else ()),
    ]
    return appended(own, _member_variables(ctx, access.variables))


def _version_variables(writer: ServerVersion | None) -> Environment:
    """Name the newest version that has written the data, and the oldest one that does not harm it."""
    if writer is None:
        return []
    oldest = writer.first_with(COLUMN_VERSIONS) if writer.has(COLUMN_VERSIONS) else ServerVersion(writer.major, 0)
    return [variable("PGHERD_WRITER", str(writer)), variable("PGHERD_OLDEST", str(oldest))]


def _order_variables(orders: Sequence[SortOrder]) -> Environment:
    """Pass the SQL that lists the orders which differ, and name those that Spilo's old locales cannot have."""
    if not orders:
        return []
    lines = (f"{order.definition()}; COPY ({order.difference()}) TO PROGRAM 'cat >>different'" for order in orders)
    new = (str(order) for order in orders if order.is_new and not order.collation.is_icu)
    return [variable("PGHERD_SORTING", "\n".join(lines)), variable("PGHERD_NEW_LOCALES", ", ".join(new))]


def desired_check(ctx: Context, needs: Needs, *, is_needed: bool = False) -> Manifest:
    """Return the pod for the delivery that ``ctx.image_volumes`` selects. Raises ManifestError."""
    scratch = [({"name": name, "emptyDir": {}}, {"name": name, "mountPath": path}) for name, path in _SCRATCH.items()]
    access = archive_access(ctx) if needs.archive else ArchiveAccess()
    shared = [(one.volume, one.mount) for one in access.placements if one.mount["mountPath"] not in _SCRATCH.values()]
    volumes, mounts = zip(*scratch, *extension_volumes(ctx), *shared, strict=True)
    container = {
        "name": CONTAINER,
        "image": postgres_image(ctx),
        "imagePullPolicy": "IfNotPresent",
        "command": ["sh", "-c", escaped(PROGRAM), CONTAINER],
        "args": _majors(ctx),
        "env": _variables(ctx, needs, access),
        **present({"envFrom": access.sources}),
        "resources": _RESOURCES,
        "terminationMessagePolicy": "FallbackToLogsOnError",
        "volumeMounts": list(mounts),
        "securityContext": container_security(ctx, database=True),
    }
    pod = {
        "restartPolicy": "Never",
        "terminationGracePeriodSeconds": 1,
        # The account provides the image pull Secrets.
        "serviceAccountName": ctx.config.kubernetes.pod_service_account_name,
        "automountServiceAccountToken": False,
        "tolerations": tolerations(ctx),
        "affinity": present({"nodeAffinity": node_affinity(ctx)}),
        "initContainers": extension_containers(ctx),
        "containers": [container],
        "volumes": list({volume["name"]: volume for volume in volumes}.values()),
        "securityContext": pod_security(ctx),
    }
    notes = {CHECK_OMISSIONS: "; ".join(needs.unchecked[:5]), GUARDS_SORT_ORDER: "true" if is_needed else ""}
    metadata = child_metadata(
        ctx,
        check_name(ctx, image_volumes=ctx.image_volumes),
        labels={**full_labels(ctx), "application": "pgherd-check"},
        annotations={**(pod_annotations if needs.archive else shared_pod_annotations)(ctx), **present(notes)},
    )
    # Whatever enable_owner_references says: kubectl drain refuses a node with a pod that has no controller.
    metadata["ownerReferences"] = [controller_reference(ctx)]
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": present(pod)}
