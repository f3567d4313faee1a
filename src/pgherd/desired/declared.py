"""Lists what the manifest declares, for the fixes that would remove an object."""

from __future__ import annotations

from pgherd.desired.context import Context
from pgherd.desired.databases.schemas import desired_schemas
from pgherd.desired.streams.slots import desired_slots
from pgherd.facts.objects.postgresql import PostgresqlResource
from pgherd.facts.objects.tenants import TenantState, listed_tenants
from pgherd.fields.paths import path_of
from pgjobs.declared import Declared


def declared_objects(ctx: Context, resource: PostgresqlResource | None) -> Declared:
    """``resource`` has the list of tenants in its status."""
    slots = {
        slot.name: f"remove {slot.path}" if slot.is_stream else f"remove {slot.name} from spec.patroni.slots"
        for slot in desired_slots(ctx.postgresql)
    }
    slots |= dict.fromkeys(ctx.moved_slot.kept, f"delete the standby cluster {ctx.moved_slot.kept_for}")
    extensions: dict[str, dict[str, str]] = {}
    for database, schemas in desired_schemas(ctx).items():
        fields = {
            f"{schemas.source}.extensions": schemas.extensions,
            path_of(("spec", "databaseOptions", database, "extensions")): schemas.listed_extensions,
        }
        for name in schemas.extension_names:
            places = " and ".join(path for path, names in fields.items() if name in names)
            extensions.setdefault(database, {})[name] = f"remove {name} from {places}"
    served = (one for one in listed_tenants(resource) if one.state == TenantState.SERVED)
    tenants = {one.database: f"PostgresDatabase {one.namespace}/{one.name}" for one in served}
    return Declared(slots=slots, extensions=extensions, tenants=tenants)
