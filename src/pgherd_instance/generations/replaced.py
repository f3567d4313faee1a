"""Tracks data that a restore replaced while no server was running.

Every member keeps its replaced data, because any of them may have the latest rows. The restored data records the
replaced identifier, and a member that finds its own there keeps its data as a spare. The restoring member had the most
WAL, so only its data is swapped back in automatically.
"""

from __future__ import annotations

import json
import re
from dataclasses import asdict, dataclass
from pathlib import Path

from pgarchive.names import Segment, parse_lsn
from pgherd_instance.postgres.data_directory import control, major_of
from pgherd_instance.postgres.programs import InstanceLayout, run
from pgherd_instance.system import whole_files

FILE = "pgherd.replaced"
_END = re.compile(r"statistics between \S+ and ([0-9A-F]+/[0-9A-F]+)")
_MISSING = re.compile(r'could not find file "([0-9A-F]{24})"')


@dataclass(frozen=True)
class Replaced:
    """System identifier of the replaced data, and the target time of the restore. Stored as JSON."""

    identifier: str
    moment: str

    @classmethod
    def parse(cls, text: str) -> Replaced | None:
        """Parse the file's content. Return None if it is empty, which means that nothing was replaced."""
        return cls(**json.loads(text)) if text else None

    @classmethod
    def read(cls, data: Path) -> Replaced | None:
        """Read the record from the restored data directory."""
        file = data / FILE
        return cls.parse(file.read_text()) if file.exists() else None

    def write(self, data: Path) -> None:
        """Write the record to the restored data directory."""
        whole_files.write_durably(data / FILE, json.dumps(asdict(self)))


def end_of_wal(layout: InstanceLayout) -> tuple[int, int]:
    """Return (timeline, byte position) of the end of the local WAL. No server may be running."""
    known = control(layout, layout.data)
    timeline = max(int(known["Latest checkpoint's TimeLineID"]), int(known["Min recovery ending loc's timeline"]))
    program, begin = layout.program(major_of(layout.data), "pg_waldump"), known["Latest checkpoint's REDO location"]
    wal = str(layout.data / "pg_wal")
    read = run(layout, [program, "--stats", "--path", wal, "--timeline", str(timeline), "--start", begin])
    positions = [parse_lsn(known[name]) for name in ("Latest checkpoint location", "Minimum recovery ending location")]
    if end := _END.search(read.stdout):
        positions.append(parse_lsn(end[1]))
    if missing := _MISSING.search(read.stderr):
        # If the last record ends exactly at a segment boundary, pg_waldump prints no statistics.
        positions.append(Segment.parse(missing[1], int(known["Bytes per WAL segment"])).start)
    return timeline, max(positions)
