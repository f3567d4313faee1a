"""A warning about a valid manifest."""

from __future__ import annotations

from dataclasses import dataclass

from pgherd.errors import Fault


@dataclass(frozen=True)
class FieldWarning:
    """A warning with a CamelCase ``reason``, as in Kubernetes events. ``ResourceLimits`` is from the Zalando operator.

    ``fault`` names the field, the problem and the fix. ``skips`` is true if the requested object is not created.
    """

    reason: str
    fault: Fault
    skips: bool = False

    @property
    def message(self) -> str:
        """The sentence for a condition, an event and ``pgherd validate``."""
        return str(self.fault)
