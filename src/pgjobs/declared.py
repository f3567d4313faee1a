"""The objects that a manifest declares. They return if they are only dropped in SQL, so a fix must know them."""

from __future__ import annotations

from msgspec import Struct


class Declared(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """Each value is the edit that ends the declaration."""

    slots: dict[str, str] = {}
    extensions: dict[str, dict[str, str]] = {}
    """By database and name."""
    tenants: dict[str, str] = {}
    """Database → the ``PostgresDatabase`` that has it, and may declare extensions."""

    def removal_of_slot(self, name: str, otherwise: str) -> str:
        """Return the edit, after which Patroni drops the slot, or ``otherwise``."""
        return self.slots.get(name, otherwise)

    def removal_of_extension(self, database: str, name: str, drop: str) -> str:
        """Return the instruction ``drop``, after the edit that it needs. No edit drops an extension by itself."""
        if edit := self.extensions.get(database, {}).get(name):
            return f"{edit}, and then {drop}"
        if tenant := self.tenants.get(database):
            return f"remove {name} from spec.extensions of {tenant} if it is listed there, and then {drop}"
        return drop


NOTHING = Declared()
