"""The kind of password hash that a manifest asks for."""

from __future__ import annotations

from pgherd.desired.context import Context
from pgherd.facts.databases.verifiers import MD5, SCRAM


def password_encryption(ctx: Context) -> str:
    """Return the manifest's parameter in lower case; empty if it has none."""
    return (ctx.postgresql.spec.postgresql.parameters or {}).get("password_encryption", "").lower()


def password_method(ctx: Context) -> str:
    return MD5 if password_encryption(ctx) == MD5 else SCRAM
