"""Builds the lines of ``pg_hba.conf``: at the pod's start, and again when the operator replaces the user's rules."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from pgherd_instance.config import defaults
from pgherd_instance.config.environment import Environment
from pgjobs.access_rules import Replacement, lacking, without_pam

KEY = "pg_hba_sources"
"""Key of the :class:`RuleSources` below ``postgresql`` in patroni.yml. Patroni does not get the pod's environment."""


@dataclass(frozen=True, repr=False)
class RuleSources:
    """``own`` are the user's rules in the pod's environment. ``pam`` is true if the server has that method."""

    own: Sequence[str]
    default: Sequence[str]
    superuser: str
    replication: str
    pam: bool

    @staticmethod
    def of(environment: Environment, *, pam: bool) -> RuleSources:
        own = (environment.user.get("postgresql") or {}).get("pg_hba") or []
        default = defaults.hba_lines(environment, pam=pam)
        return RuleSources(own, default, environment.superuser.name, environment.replication.name, pam)

    def written(self, settings: Mapping[str, Any]) -> list[str]:
        """Return the user's rules under these :mod:`pgjobs.member_settings`, as this server can load them."""
        lines = Replacement.of(settings).applied_to(self.own)
        return list(lines if self.pam else map(without_pam, lines))

    def lines(self, settings: Mapping[str, Any]) -> list[str]:
        """Return the user's rules and those that the cluster needs, or else the defaults."""
        written = self.written(settings)
        return [*written, *lacking(written, self.superuser, self.replication)] if written else list(self.default)
