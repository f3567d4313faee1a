"""Render the page "Labels and annotations" from :mod:`pgjobs.keys`, for ``reference_docs.py``."""

from __future__ import annotations

from collections.abc import Iterable

from pgjobs.keys import DECLARATIONS, Declaration, Writer

PAGE = """\
# Labels and annotations

<!-- Generated from pgjobs/keys.py by reference_docs.py. Do not edit. -->

This page lists the labels and annotations that pgherd defines. It omits those of Kubernetes and Patroni, and the labels
that select a cluster's objects, whose keys are [operator options](operatorconfiguration.md).

## Keys that you set

{public}

## Keys that pgherd sets

Change one of these only if a message or the manual tells you to. Policies and GitOps tools must leave them in place.
A *command* is the command line or the console, and a *pod* is a member.

{internal}
"""


def keys_page() -> str:
    return PAGE.format(
        public=_table(one for one in DECLARATIONS if Writer.USER in one.writer),
        internal=_table(one for one in DECLARATIONS if Writer.USER not in one.writer),
    )


def _table(declarations: Iterable[Declaration]) -> str:
    rows = (
        f"| `{one.key}` | {'label' if one.is_label else 'annotation'} | {one.carrier} | "
        f"{', '.join(str(writer.name).lower() for writer in one.writer)} | {one.purpose} |"
        for one in sorted(declarations, key=lambda one: one.key)
    )
    return "\n".join(("| Key | Kind | Object | Writer | Purpose |", "|---|---|---|---|---|", *rows))
