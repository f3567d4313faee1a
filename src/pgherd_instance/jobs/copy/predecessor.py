"""Chooses the archive that a new cluster with ``spec.backup.recover`` continues, and warns of unclear choices."""

from __future__ import annotations

import logging
import os
from collections.abc import Mapping, Sequence
from pathlib import Path

from pgarchive.choose import Impossible
from pgarchive.codec.key_variables import EARLIER_KEY
from pgarchive.control_file import stored_identifier
from pgarchive.errors import ArchiveError
from pgarchive.names import Timeline
from pgarchive.ownership.record import CLUSTER
from pgarchive.succession.candidates import Namesake, Origin, candidates, selected
from pgarchive.succession.kept_data import continues
from pgarchive.succession.namesakes import Namesakes
from pgherd_instance.config.archive_settings import RECOVER
from pgherd_instance.system import whole_files
from pgherd_instance.system.volume import VolumeLayout, major_of

logger = logging.getLogger(__name__)

LISTED = 5


class Undecided(ArchiveError):
    """The recovery must wait for the old cluster or for the user."""


def namespace_of(variables: Mapping[str, str]) -> str:
    """Return the namespace in the variables of the cluster's own archive."""
    return variables.get(CLUSTER, "").partition("/")[0]


def selection_of(own: Mapping[str, str], source: Mapping[str, str], time: str) -> str:
    """Return ``UID@TIME`` if the source of a clone is an earlier cluster of the same name, or else ''."""
    ours, theirs = Namesakes(own), Namesakes(source)
    return f"{theirs.uid}@{time}" if ours.parent == theirs.parent and ours.uid != theirs.uid else ""


def choose(archives: Sequence[Namesake], own_uid: str, selection: str = "") -> Namesake | None:
    """Return the archive to continue, or None if the cluster starts as without the field. Pure. Raises Undecided."""
    by_uid = {one.uid: one for one in archives}
    if own_uid in by_uid:
        return by_uid[own_uid]
    if (uid := selected(archives, selection)) is not None:
        is_point_in_time = not selection.endswith("@")
        return None if is_point_in_time else by_uid[uid]
    found = candidates(archives)
    fix = "To fix: choose with spec.clone, giving cluster, uid and timestamp: latest"
    if len(found) > 1:
        dated = [f"{one} (last used {one.last_sign:%Y-%m-%dT%H:%MZ})" for one in found[:LISTED]]
        raise Undecided(f"{len(found)} archives have different data: {', '.join(dated)}. {fix}")
    if found and found[0].owned_since is None:
        raise Undecided(f"the archive {found[0]} names no owner, so it may be another namespace's. {fix}")
    return found[0] if found else None


def way_out(source: Namesake, refusal: Impossible) -> str:
    """Return the advice for an archive whose end cannot be restored. Pure."""
    if EARLIER_KEY in refusal.reason:
        return "To fix: add that variable to spec.env. If no key is missing, choose a time with spec.clone"
    if refusal.nearest:
        return "To fix: choose that time and this archive's uid with spec.clone"
    uid, _, time = source.origin.selection.partition("@")
    if uid:
        # Each choice applies only once.
        earlier = f"a time just before {time}" if time else "a time"
        return f"To fix: give up its commits, and return to its source: set spec.clone to the uid {uid} and {earlier}"
    return "To fix: restore the missing objects, or set spec.backup.recover to false to start empty"


def warning(archives: Sequence[Namesake], own_uid: str) -> str:
    """Describe the archives that have commits which this running cluster lacks; empty if there are none. Pure."""
    others = [one for one in candidates(archives) if one.uid != own_uid]
    if successors := [one for one in others if own_uid in one.origin.replaces]:
        return f"has the archive {successors[0]} of a cluster that has replaced this one"
    listed = ", ".join(map(str, others[:LISTED]))
    return listed and f"has the archive {listed} of another cluster with this name, whose latest data this one lacks"


def record_kept_data(variables: Mapping[str, str], data: Path, timeline: Timeline) -> None:
    """Record that a new cluster on kept volumes replaces their archive, and end the warning about it.

    Call it before the first backup. Much later, two sites can have different timelines with the same history.
    """
    namesakes = Namesakes(variables)
    try:
        if not VolumeLayout(data).namesakes.exists() or namesakes.origin(namesakes.uid).replaces:
            return
        identifier = str(stored_identifier(data))
        others = (one for one in candidates(namesakes.read(namespace_of(variables))) if one.uid != namesakes.uid)
        continued = [one for one in others if continues(namesakes.variables(one.uid), data, identifier, timeline)]
        namesakes.succeed(continued, Origin())
    except (ArchiveError, OSError) as error:
        logger.warning("cannot compare the data with other archives of this name, so their warning stays: %s", error)
    check(variables, data)


def check(variables: Mapping[str, str], data: Path, note: Path | None = None) -> None:
    """Store the :func:`warning` for the status. Only a primary checks. Errors of the store are logged.

    The archive's copy has its own ``note``.
    """
    note, setting = note or VolumeLayout(data).namesakes, os.environ.get(RECOVER)
    if not major_of(data) or (data / "standby.signal").exists():
        note.unlink(missing_ok=True)
        return
    namesakes = Namesakes(variables)
    try:
        archives = namesakes.read(namespace_of(variables), with_unowned=bool(setting))
        if setting == "false":
            namesakes.succeed(archives, namesakes.origin(namesakes.uid))
        # The cluster's own archive may have no sign of life yet.
        replaced = namesakes.origin(namesakes.uid).replaces
        remaining = [one for one in candidates(archives) if one.heartbeat > replaced.get(one.uid, -2)]
        found = warning(remaining, namesakes.uid)
    except ArchiveError as error:
        logger.warning("cannot look for other archives of this name: %s", error)
        found = f"cannot be searched, so a recovery would wait: {error}" if setting == "true" else ""
    if found:
        whole_files.write(note, f"{namesakes.parent} {found}")
    else:
        note.unlink(missing_ok=True)
