"""Makes a copy of a recorded archive in which objects are deleted, truncated, altered or expired, or keys are lost."""

from __future__ import annotations

import os
import random
import re
import shutil
from dataclasses import dataclass, field
from pathlib import Path

from tests.pgarchive.judge.recording import KEYS, Recording, variables_of

KINDS = (r"/part_", r"\.tar", r"sentinel", r"metadata", r"\.history", r"wal_005/\w{24}\.\w+$", r"wal_tails/", r"")
"""A victim's kind is drawn first, so that the rare kinds are hit often."""


@dataclass
class Harm:
    """The objects that were ``deleted`` or ``changed``, and those whose key is not among the ``variables``."""

    variables: dict[str, str]
    locked: set[str] = field(repr=False)
    deleted: set[str] = field(default_factory=set)
    changed: set[str] = field(default_factory=set)

    @property
    def objects(self) -> set[str]:
        return self.locked | self.deleted | self.changed


def harmed_copy(recording: Recording, root: Path, chance: random.Random) -> Harm:
    shutil.copytree(recording.root, root, copy_function=os.link)
    present, *earlier = known = chance.sample(KEYS, chance.choice([3, 3, 3, 3, 2, 2, 1]))
    encoded = [name for name in recording.keys if name.endswith((".lz4", ".zst"))]
    locked = {name for name in encoded if recording.keys[name] not in known}
    harm, names = Harm(variables_of(root, present, tuple(earlier)), locked), list(recording.keys)
    for _ in range(chance.choice([0, 1, 1, 2, 3, 5, 8])):
        kind, count = chance.choice(KINDS), chance.randrange(1, len(names) // 2)
        victim = chance.choice([name for name in names if re.search(kind, name)])
        match chance.choices(["delete", "change", "expire", "copy partly"], [5, 8, 1, 1])[0]:
            case "delete":
                harm.deleted.add(victim)
            case "change":
                harm.changed.add(victim)
            case "expire":
                harm.deleted.update(names[:count])
            case "copy partly":
                harm.deleted.update(names[-count:])
    harm.changed -= harm.deleted
    for name in harm.deleted:
        (root / name).unlink()
    for name in sorted(harm.changed):
        _replace(root / name, _changed((root / name).read_bytes(), chance))
    if chance.random() < 0.5:
        # Copying a bucket gives its objects new upload times.
        for file in list(root.glob("wal_005/*")):
            _replace(file, file.read_bytes())
    return harm


def _changed(content: bytes, chance: random.Random) -> bytes:
    at, bit = int(chance.random() * len(content)), 1 << chance.randrange(8)
    return chance.choice([content[:at], content[:at] + bytes([content[at] ^ bit]) + content[at + 1 :]])


def _replace(file: Path, content: bytes) -> None:
    """The file is a hard link to the recording's."""
    file.unlink()
    file.write_bytes(content)
