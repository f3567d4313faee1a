"""The files that releases 30bddb0 and 01e084f5 keep on a volume. No other module knows them.

They are also still written. A member of an earlier version reads them from its leader during a rolling update, and from
its own volume after the image was set back.

* ``pgherd.identifiers`` lists all system identifiers of the cluster. A member of an earlier version does not join a
  leader whose list lacks its own. A release writes the list into every directory that it swaps in.
* ``pgherd.replaced`` (01e084f5) names the data that a restore replaced while no server was running.
* ``pgherd.returned`` (01e084f5) has the names of a rollback's records that the archive still lacks. It is only read.
* ``journal.json`` has no key for the kind, and a release does not start if it has an unknown one.
* Previous data is named after its major version or its identifier. Both match today's pattern, and a release finds
  today's directories by the identifier in their control file.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Iterable, Mapping
from pathlib import Path
from typing import Any

from pgherd_instance.system.whole_files import write_durably

IDENTIFIERS, REPLACED, RETURNED = "pgherd.identifiers", "pgherd.replaced", "pgherd.returned"


def record_fields(read: Callable[[str], bytes], recorded: Mapping[str, Any]) -> dict[str, Any]:
    """Add what a release may have written since to the ``recorded`` fields of a :class:`history.Record`.

    ``read`` returns a file of the data directory, or nothing if it is missing.
    """
    fields = dict(recorded)
    if identifiers := read(IDENTIFIERS).decode().split():
        fields["identifiers"] = [*fields.get("identifiers", ()), *identifiers]
        # Previous data without unique rows has no list, so a release has swapped this data in since.
        fields["has_unique_rows"] = True
    if text := read(REPLACED):
        replaced = json.loads(text)
        fields |= {"replaces": replaced["identifier"], "target_time": replaced["moment"]}
    return fields


def write_files(data: Path, identifiers: Iterable[str], replaces: str, target_time: str) -> None:
    """Write the fields of a record in the form of the earlier versions."""
    write_durably(data / IDENTIFIERS, "".join(f"{one}\n" for one in identifiers))
    if replaces:
        write_durably(data / REPLACED, json.dumps({"identifier": replaces, "moment": target_time}))


def delete_identifiers(data: Path) -> None:
    """Delete the list from previous data, so that its return shows that a release has used the data."""
    (data / IDENTIFIERS).unlink(missing_ok=True)


def delete_files(data: Path) -> None:
    """Delete the files that a copy has inherited from another cluster."""
    for name in (IDENTIFIERS, REPLACED, RETURNED):
        (data / name).unlink(missing_ok=True)


def upload_rollbacks(data: Path, upload: Callable[[list[str]], None]) -> None:
    """Pass the names in ``pgherd.returned`` to ``upload``, and delete the file if that succeeds."""
    if (file := data / RETURNED).exists():
        upload(file.read_text().split())
        file.unlink()


def journal_fields(document: Mapping[str, Any]) -> dict[str, Any]:
    """Return the fields of a :class:`journal.Journal` for the content of its file."""
    fields = dict(document)
    fields["target_time"] = fields.pop("moment")
    if fields.pop("logical"):
        kind = "rollback" if fields["beside"] else "logical"
    elif fields["target_time"]:
        kind = "restore"
    else:
        kind = "join" if fields["folders"] and not fields["identifiers"] else "in_place"
    return {**fields, "kind": kind}


def journal_document(fields: Mapping[str, Any]) -> dict[str, Any]:
    """The inverse of :func:`journal_fields`."""
    document = dict(fields)
    document["moment"] = document.pop("target_time")
    document["logical"] = document.pop("kind") in ("logical", "rollback")
    return document
