"""Write ``docs/index.md``, the first page of the site and of the console's help, from the README."""

from __future__ import annotations

import re
from pathlib import Path

ROOT = Path(__file__).parents[2]


def front_page() -> str:
    """Return the README with links relative to ``docs``. Files outside ``docs`` are named instead of linked."""
    readme = (ROOT / "README.md").read_text()
    return re.sub(r"\[[^]]+\]\((?!docs/|https:)([^)]+)\)", r"`\1`", readme).replace("](docs/", "](")


if __name__ == "__main__":
    (ROOT / "docs/index.md").write_text(front_page())
