"""Support status of every field and option: the data behind ``docs/zalando/compatibility.md``.

Invariant: every accepted setting either takes effect or is listed here. A test walks all fields and options and finds
the code that reads each option.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from enum import StrEnum

from pgherd.api.configuration.option import State
from pgherd.api.configuration.options import all_options
from pgherd.api.reference.behaviour_differences import BEHAVIOUR_DIFFERENCES
from pgherd.api.reference.differences import DEFAULT_DIFFERENCES, SCHEMA_DIFFERENCES, Difference

_NO_WAITS = "pgherd does not block on waits: it reconciles again when something changes"

WITHOUT_EFFECT: Mapping[str, str] = {
    "timeouts.resource_check_interval": _NO_WAITS,
    "timeouts.pod_deletion_wait_timeout": _NO_WAITS,
    "timeouts.patroni_api_check_interval": _NO_WAITS,
    "timeouts.patroni_api_check_timeout": _NO_WAITS,
    "kubernetes.master_pod_move_timeout": f"{_NO_WAITS}, for as long as a node is draining",
    "kubernetes.ignored_annotations": "annotations of others are never compared and never touched",
    "debug.debug_logging": "it is on by default and would flood the log; use pgherd run --debug",
}
"""Options that have no effect here although the Zalando operator reads them, each with the reason; those that have none
there either are `State.NO_EFFECT`.
"""


class Support(StrEnum):
    """A verdict. One that differs has its effect, too."""

    SUPPORTED = "supported"
    DIFFERS = "differs"
    NO_EFFECT = "no effect"


@dataclass(frozen=True)
class Verdict:
    """The support of a field or option. ``note`` gives the reason or the difference."""

    support: Support
    note: str = ""


def verdict_of_field(path: str) -> Verdict:
    """Return the verdict for a ``postgresql`` field, given its path without list marks."""
    marked = (path, path + "{}", path + "[]", path.replace("additionalVolumes.", "additionalVolumes[]."))
    return _differing(marked, (*SCHEMA_DIFFERENCES, *BEHAVIOUR_DIFFERENCES))


def verdict_of_option(path: str) -> Verdict:
    """Return the verdict for an operator option."""
    state = all_options()[path].defaults.state
    if state is State.NO_EFFECT:
        return Verdict(Support.NO_EFFECT, "as in the Zalando operator")
    if path in WITHOUT_EFFECT:
        return Verdict(Support.NO_EFFECT, WITHOUT_EFFECT[path])
    verdict = _differing(
        (path, f"configuration.{path}"), (*SCHEMA_DIFFERENCES, *DEFAULT_DIFFERENCES, *BEHAVIOUR_DIFFERENCES)
    )
    deprecated = "deprecated" if state is State.DEPRECATED else ""
    return Verdict(verdict.support, "; ".join(filter(None, (deprecated, verdict.note))))


def _differing(paths: tuple[str, ...], entries: tuple[Difference, ...]) -> Verdict:
    difference = next((entry for entry in entries if any(entry.concerns(path) for path in paths)), None)
    return Verdict(Support.SUPPORTED) if difference is None else Verdict(Support.DIFFERS, difference.ours)
