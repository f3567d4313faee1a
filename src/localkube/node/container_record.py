"""The record of a container in its pod's directory."""

from __future__ import annotations

import json
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import Any

from localkube import whole_files


@dataclass
class Record:
    """State that survives a restart of localkube. ``last`` is the previous ``terminated`` state."""

    id: str = ""
    restarts: int = 0
    failures: int = 0
    started: str = ""
    last: dict[str, Any] = field(default_factory=dict)

    @classmethod
    def read(cls, file: Path) -> Record:
        """Return an empty record if the container has never started."""
        return cls(**json.loads(file.read_text())) if file.exists() else cls()

    def write(self, file: Path) -> None:
        file.parent.mkdir(parents=True, exist_ok=True)
        whole_files.write(file, json.dumps(asdict(self)))
