"""Render the page "Stages of operations" from :mod:`pgherd.fields.operation_stages`, for ``reference_docs.py``."""

from __future__ import annotations

from collections.abc import Iterable
from datetime import timedelta

from pgherd.api.operation import FINALIZER
from pgherd.fields.operation_kinds import KINDS
from pgherd.fields.operation_stages import RESCUES, STAGES, Stage

PAGE = """\
# Stages of operations

<!-- Generated from fields/operation_stages.py by reference_docs.py. Do not edit. -->

Each [operation](postgresoperation.md) records its stage in `status.stage`, which `kubectl get pgop` shows. This page
says what happens if it stalls, if you cancel it, or if you request another one.
[Cancel or unblock an operation](../operations.md) has examples.

* **A limit applies to the time without progress.** An operation that advances can take any time.
* **To cancel, delete the operation.** Taking back the edit of the manifest cancels an `Upgrade` or a `Move` too. An
  `Upgrade`, `Restore` or `Revert` has the finalizer `{finalizer}`, so it stays until it has ended.
* **Operations run one at a time**, except for those in the column "Go first". If one of them stops a member, the
  running operation waits for it. If it replaces the data, the running operation fails.
* While no primary accepts writes, {rescues} also go before each operation that replaces neither the data
  nor the primary.

{sections}"""
HEADER = "| Stage | Progress | Without progress | Cancelling | Go first |\n|---|---|---|---|---|"


def stages_page() -> str:
    groups = dict.fromkeys(STAGES.values())
    return PAGE.format(finalizer=FINALIZER, rescues=_list(RESCUES), sections="\n".join(map(_section, groups)))


def _section(stages: tuple[Stage, ...]) -> str:
    title = ", ".join(action for action, own in STAGES.items() if own == stages)
    return "\n".join([f"## {title}", "", HEADER, *map(_row, stages), ""])


def _row(stage: Stage) -> str:
    limit = f"Limit: {stage.limit // timedelta(minutes=1)} minutes. " if stage.limit else ""
    cells = (f"`{stage.name}`", stage.progress, limit + stage.without_progress, stage.cancelling, _first(stage))
    return f"| {' | '.join(cells)} |"


def _first(stage: Stage) -> str:
    waiting = [action for action in KINDS if action not in stage.first]
    first = f"All except {_list(waiting)}." if len(waiting) < len(stage.first) else f"{_list(stage.first) or 'None'}."
    if stage.ended_by:
        return f"{first} If the member is down or broken, the stage ends at once for {_list(stage.ended_by)}."
    return first


def _list(actions: Iterable[str]) -> str:
    *most, last = [f"`{action}`" for action in actions] or [""]
    return f"{', '.join(most)} and {last}" if most else last
