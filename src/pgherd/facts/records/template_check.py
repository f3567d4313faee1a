"""The check that a new pod template gets before any member does, and its record on the ``postgresql`` resource.

The record outlives the check's pod. A node drain that removes both that pod and the only member therefore cannot let a
refused image through.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import Enum, auto

import msgspec

from pgherd.api.manifest.extensions import Extension
from pgherd.facts.objects.view import View
from pgjobs.keys import CHECK_RESULT

SKIP, REQUIRE = "skip", "require"


class Record(msgspec.Struct, frozen=True, omit_defaults=True):
    """What is known about the change with this ``digest``. At most one of the next three fields is set.

    ``since``: when the check began to wait for a leader. ``refused``: why members would not work. ``unchecked``: why
    the change goes ahead without a complete check. ``kept_image``: the members' image after a refusal, which copies
    of the cluster need too. ``is_untried``: the change is refused only for the lack of a result.
    """

    digest: str = ""
    since: str = ""
    refused: str = ""
    unchecked: str = ""
    kept_image: str = ""
    is_untried: bool = False

    @property
    def has_failed(self) -> bool:
        """True if a check has found something against the change."""
        return bool(self.refused) and not self.is_untried

    @property
    def text(self) -> str:
        """The value of the annotation; empty if there is nothing to record."""
        return msgspec.json.encode(self).decode() if self.since or self.refused or self.unchecked else ""


def without_result(digest: str, reason: str, *, is_needed: bool) -> Record:
    """Return the record of a check that cannot run. If it ``is_needed`` for the sort order, the change waits."""
    return Record(digest, refused=reason, is_untried=True) if is_needed else Record(digest, unchecked=reason)


def recorded(resource: View | None, digest: str) -> Record:
    """Return the record of this change. It is empty if the annotation is missing, invalid or about another change."""
    record = record_in(resource.metadata.annotations if resource else {})
    return record if record.digest == digest else Record(digest)


def record_in(annotations: Mapping[str, str]) -> Record:
    """Return the record of any change. It is empty if the annotation is missing or invalid."""
    try:
        return msgspec.json.decode(annotations.get(CHECK_RESULT, "{}"), type=Record)
    except msgspec.MsgspecError:
        return Record()


class Outcome(Enum):
    CLEAR = auto()
    """The members may get the desired template."""
    PENDING = auto()
    ASLEEP = auto()
    """The cluster has no members that could be asked. It keeps its image until it runs again."""
    REFUSED = auto()


@dataclass(frozen=True, kw_only=True)
class TemplateCheck:
    """The state of the check in one pass.

    ``changes`` names what is checked, and is empty if nothing is. ``image`` and ``extensions`` are the desired ones.
    Unless the outcome is clear, the context has the members' present ones instead. If other settings that the check
    judges change too, the members cannot get a part of the change, and ``holds_template`` is true.

    With ``strict``, only a pod that passes clears the change. ``needs_data`` is true if the check waits for what the
    data needs. ``record`` is what the annotation should say.
    """

    outcome: Outcome = Outcome.CLEAR
    changes: tuple[str, ...] = ()
    image: str = ""
    extensions: tuple[Extension, ...] = ()
    holds_template: bool = False
    strict: bool = False
    needs_data: bool = False
    record: Record = field(default_factory=Record)

    @property
    def holds_changes(self) -> bool:
        """True if new templates, Patroni's configuration and rolling updates must wait.

        They wait for a pending result too, so that one rolling update applies everything.
        """
        return self.holds_template or self.outcome is Outcome.PENDING


NO_CHECK = TemplateCheck()
