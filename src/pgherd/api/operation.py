"""The ``PostgresOperation`` resource: an action that takes several passes, and its result."""

from __future__ import annotations

from enum import StrEnum

GROUP = "pgherd.io"
VERSION = "v1alpha1"
KIND = "PostgresOperation"
PLURAL = "postgresoperations"
FINALIZER = f"{GROUP}/operation"
"""Keeps a deleted upgrade, restore or rollback until it is cancelled or complete."""


class Phase(StrEnum):
    """Phase of an operation, named as for pods."""

    PENDING = "Pending"
    RUNNING = "Running"
    SUCCEEDED = "Succeeded"
    FAILED = "Failed"
